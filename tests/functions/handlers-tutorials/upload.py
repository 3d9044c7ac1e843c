"""Sums the columns of uploaded CSV files, and offers the result as a download."""

import csv
import io

import functions_framework
from flask import send_file
from werkzeug.utils import secure_filename


@functions_framework.http
def summarise(request):
    if not request.files:
        return {"error": "attach a file"}, 400
    lines = [request.form.get("title", "untitled")]
    for file in request.files.getlist("table"):
        rows = csv.reader(io.StringIO(file.read().decode()))
        totals = [sum(map(int, column)) for column in zip(*rows)]
        lines.append(f"{secure_filename(file.filename)} ({file.content_type}): {totals}")
    return send_file(io.BytesIO("\n".join(lines).encode()), as_attachment=True, download_name="totals.txt")
