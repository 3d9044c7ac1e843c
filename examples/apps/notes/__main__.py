"""Creates the tables, and the accounts of users.csv."""

import csv
from functools import cache

import django
from django.contrib.auth import get_user_model
from django.contrib.auth.hashers import make_password
from django.core.management import call_command

django.setup()
call_command("migrate", run_syncdb=True)
hashed = cache(make_password)
with open("users.csv", newline="") as file:
    for row in csv.DictReader(file):
        get_user_model().objects.create(username=row["name"], password=hashed(row["password"]))
