"""Authors and their books, in Django REST framework and SQLite, described by drf-spectacular. $ZOO_TOKEN is a user's token."""

import os

import django
from django.conf import settings

settings.configure(
    SECRET_KEY="zoo",
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "data/bookshop.db"}},
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "rest_framework", "rest_framework.authtoken", "drf_spectacular"],
    REST_FRAMEWORK={
        "DEFAULT_SCHEMA_CLASS": "drf_spectacular.openapi.AutoSchema",
        "DEFAULT_AUTHENTICATION_CLASSES": ["rest_framework.authentication.SessionAuthentication", "rest_framework.authentication.TokenAuthentication"],
        "DEFAULT_PERMISSION_CLASSES": ["rest_framework.permissions.IsAuthenticated"],
    },
)
django.setup()

# These need the settings.
from django.contrib.auth.models import User
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.db import connection, models
from django.urls import path
from drf_spectacular.views import SpectacularAPIView
from rest_framework import routers, serializers, viewsets
from rest_framework.authtoken.models import Token


class Author(models.Model):
    name = models.CharField(max_length=100)
    email = models.EmailField(unique=True)

    class Meta:
        app_label = "bookshop"


class Book(models.Model):
    author = models.ForeignKey(Author, on_delete=models.PROTECT)
    title = models.CharField(max_length=100)
    price = models.DecimalField(max_digits=6, decimal_places=2)
    published = models.DateField()

    class Meta:
        app_label = "bookshop"


def views(model):
    meta = type("Meta", (), {"model": model, "fields": "__all__"})
    serializer = type(f"{model.__name__}Serializer", (serializers.ModelSerializer,), {"Meta": meta})
    return type(f"{model.__name__}ViewSet", (viewsets.ModelViewSet,), {"queryset": model.objects.all(), "serializer_class": serializer})


router = routers.SimpleRouter()
router.register("authors", views(Author))
router.register("books", views(Book))
urlpatterns = [*router.urls, path("schema/", SpectacularAPIView.as_view())]

if not connection.introspection.table_names():
    call_command("migrate")
    with connection.schema_editor() as editor:
        editor.create_model(Author)
        editor.create_model(Book)
    Token.objects.create(user=User.objects.create(username="zoo"), key=os.environ["ZOO_TOKEN"])
application = get_wsgi_application()
