"""A page behind a password, which counts visits in a cookie."""

import functions_framework
from flask import make_response, redirect, render_template_string

PAGE = "<h1>{{ user|title }}</h1>{% for visit in range(visits) %}<i>{{ language }}</i>{% endfor %}"


@functions_framework.http
def visits(request):
    if request.path == "/leave":
        return redirect("https://example.com/bye", code=303)
    if request.path == "/reset":
        return "", 200, {"Set-Cookie": ["visits=0", "theme=light"]}
    if not request.authorization or request.authorization.password != "sesame":
        return "Who are you?", 401, {"WWW-Authenticate": 'Basic realm="visits"'}
    count = request.cookies.get("visits", 0, type=int) + 1
    language = request.accept_languages.best_match(["en", "fr"], "en")
    response = make_response(render_template_string(PAGE, user=request.authorization.username, visits=count, language=language))
    response.set_cookie("visits", str(count), httponly=True, samesite="Lax")
    return response
