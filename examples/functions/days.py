"""The days between two dates:  days("2024-02-01", "2024-03-01") is 29."""

from datetime import date


def handler(first: str, last: str) -> int:
    return (date.fromisoformat(last) - date.fromisoformat(first)).days
