#!/usr/bin/env python3
"""Copies the platform's keys from one etcd to another, and verifies the copy:  copy_etcd.py FROM_URL TO_URL

No role may run meanwhile. It deletes nothing, and refuses a target that has other data of a platform. upgrade.sh runs it.
"""

import base64
import hashlib
import json
import sys
import urllib.request
from collections.abc import Iterator
from typing import Any

# The keys from `tally/` up to `tally0` are those with that prefix.
FIRST_KEY, END_KEY = b"tally/", b"tally0"
# etcd 3.4 counts all remaining keys for each page, so small pages would be slow.
PAGE_KEYS = 1000
# A page is limited by count alone, and the JSON gateway holds several copies of it. Values are read in smaller ranges, as
# they have up to 1.5 MiB.
VALUE_KEYS = 16
# Below etcd's default limits of 128 operations and 1.5 MiB.
TRANSACTION_KEYS, TRANSACTION_BYTES = 100, 1 << 20
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(url: str, method: str, request: dict[str, Any]) -> Any:
    """Calls etcd's JSON gateway, in which keys and values are Base64."""
    try:
        with OPENER.open(f"{url}/v3/kv/{method}", json.dumps(request).encode(), timeout=60) as response:
            return json.load(response)
    except (OSError, ValueError) as error:
        sys.exit(f"error: `{method}` at {url} failed: {error}")


def key_range(start: bytes, end: bytes) -> dict[str, Any]:
    return {"key": base64.b64encode(start).decode(), "range_end": base64.b64encode(end).decode()}


def entries(url: str) -> Iterator[dict[str, str]]:
    """The platform's keys, without those that end with a process's lease."""
    start = FIRST_KEY
    while True:
        page = call(url, "range", key_range(start, END_KEY) | {"limit": PAGE_KEYS, "keys_only": True})
        keys = [base64.b64decode(entry["key"]) for entry in page.get("kvs", [])]
        for index in range(0, len(keys), VALUE_KEYS):
            group = keys[index : index + VALUE_KEYS]
            values = call(url, "range", key_range(group[0], group[-1] + b"\0"))
            yield from (entry for entry in values.get("kvs", []) if "lease" not in entry)
        if not page.get("more"):
            return
        start = keys[-1] + b"\0"


def digest(entry: dict[str, str]) -> tuple[str, bytes]:
    return entry["key"], hashlib.sha256(entry.get("value", "").encode()).digest()


def digests(url: str) -> set[tuple[str, bytes]]:
    return set(map(digest, entries(url)))


def transactions(ordered: list[dict[str, str]]) -> Iterator[list[dict[str, Any]]]:
    """Groups the writes. Gateways tell the versions of set records apart by revision, so no two of those share a group."""
    puts: list[dict[str, Any]] = []
    size = 0
    for entry in ordered:
        value = entry.get("value", "")
        is_set_record = b"/history/" in base64.b64decode(entry["key"])
        if puts and (is_set_record or len(puts) == TRANSACTION_KEYS or size + len(value) > TRANSACTION_BYTES):
            yield puts
            puts, size = [], 0
        puts.append({"request_put": {"key": entry["key"], "value": value}})
        size += len(value)
    if puts:
        yield puts


def main(source: str, target: str) -> None:
    present = digests(target)
    if not present <= digests(source):
        sys.exit(f"error: nothing was copied, because {target} has other data of a platform")
    missing = (entry for entry in entries(source) if digest(entry) not in present)
    ordered = sorted(missing, key=lambda entry: int(entry["mod_revision"]))
    copied = 0
    for number, puts in enumerate(transactions(ordered), 1):
        call(target, "txn", {"success": puts})
        copied += len(puts)
        if number % 200 == 0:
            print(f"{copied} of {len(ordered)} keys", flush=True)
    if digests(target) != digests(source):
        sys.exit(f"error: the copy differs from {source}; does a role still run?")
    print(f"copied and verified {copied} keys")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2])
