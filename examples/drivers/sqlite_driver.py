"""A Tally driver for SQLite: sqlite_driver.py FILE SYNCHRONOUS [JOURNAL_MODE]. It runs one operation at a time."""

import json
import sqlite3
import sys

STATEMENTS = {
    "ping": "SELECT 1",
    "put": "INSERT OR REPLACE INTO items VALUES (?, ?)",
    "get": "SELECT value FROM items WHERE key = ?",
}

database = sqlite3.connect(sys.argv[1], isolation_level=None)  # every statement commits
database.execute(f"PRAGMA journal_mode = {sys.argv[3] if len(sys.argv) > 3 else 'WAL'}")
database.execute(f"PRAGMA synchronous = {sys.argv[2]}")
database.execute("CREATE TABLE IF NOT EXISTS items (key TEXT PRIMARY KEY, value TEXT)")

for line in sys.stdin:
    operation = json.loads(line)
    try:
        rows = database.execute(STATEMENTS[operation["op"]], operation["args"]).fetchall()
        result = {"outcome": "ok", "value": rows[0][0] if rows else None}
    except sqlite3.IntegrityError as error:  # certainly rolled back
        result = {"outcome": "fail", "error": str(error)}
    except sqlite3.Error as error:  # after an I/O error, the commit may be on the disk
        result = {"outcome": "unknown", "error": str(error)}
    print(json.dumps({"id": operation["id"], **result}), flush=True)
