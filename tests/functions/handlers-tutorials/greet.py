"""Greets whoever is named in the JSON, the query, the form or the text of a request."""

import functions_framework
from markupsafe import escape


@functions_framework.http
def greet(request):
    document = request.get_json(silent=True)
    if document and "name" in document:
        name = document["name"]
    elif "name" in request.values:
        name = request.values["name"]
    elif request.mimetype == "text/plain":
        name = request.data.decode()
    else:
        name = "stranger"
    return f"<p>Good morning, {escape(name)}!</p>"
