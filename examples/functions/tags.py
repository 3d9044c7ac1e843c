"""Counts the #hashtags in the `text` of a JSON request."""

import re
from collections import Counter
from typing import Any


def handler(request: Any) -> object:
    if "text" not in request.json:
        return {"error": "`text` is missing"}, 400
    return Counter(re.findall(r"#(\w+)", request.json["text"].lower()))
