"""A JSON API with pages, CORS and errors."""

from datetime import date
from decimal import Decimal

import functions_framework
from flask import abort, jsonify

BOOKS = [{"title": f"Tome {number}", "price": Decimal("9.50") * number, "printed": date(2020, number, 1)} for number in range(1, 8)]
CORS = {"Access-Control-Allow-Origin": "*"}


@functions_framework.http
def catalog(request):
    if request.method == "OPTIONS":
        return "", 204, {**CORS, "Access-Control-Allow-Methods": "GET, POST"}
    if request.method == "POST":
        return jsonify(added=request.json["title"]), "201 CREATED", CORS
    if request.method not in ("GET", "HEAD"):
        abort(405, valid_methods=["GET", "POST"])
    if request.path == "/search":
        return [book for book in BOOKS if request.args["title"] in book["title"]]
    if request.path != "/":
        abort(404, description="There is no such shelf.")
    page = request.args.get("page", default=1, type=int)
    return {"books": BOOKS[3 * page - 3 : 3 * page], "query": request.args.to_dict(), "tags": request.args.getlist("tag")}, CORS
