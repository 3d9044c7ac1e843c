"""Shelves and their books, in FastAPI and SQLite. With LOSSY set, each start throws SQLite's write-ahead log away."""

import os
import sqlite3
from pathlib import Path

from fastapi import FastAPI, HTTPException
from pydantic import BaseModel

if os.environ.get("LOSSY"):
    Path("library.db-wal").unlink(missing_ok=True)
db = sqlite3.connect("library.db", isolation_level=None)
db.row_factory = sqlite3.Row
db.executescript("""
    PRAGMA journal_mode = WAL;
    CREATE TABLE IF NOT EXISTS shelves (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT);
    CREATE TABLE IF NOT EXISTS books (id INTEGER PRIMARY KEY AUTOINCREMENT, shelf INTEGER, title TEXT, pages INTEGER);
    INSERT OR IGNORE INTO shelves VALUES (1, 'was here');
    INSERT OR IGNORE INTO books VALUES (1, 1, 'was here', 7);
    PRAGMA wal_checkpoint;
""")
app = FastAPI()


class NewShelf(BaseModel):
    name: str


class Shelf(NewShelf):
    id: int


class NewBook(BaseModel):
    title: str
    pages: int


class Book(NewBook):
    id: int


def one(query, *values):
    rows = db.execute(query, values).fetchall()
    if not rows:
        raise HTTPException(404)
    return dict(rows[0])


@app.post("/shelves", status_code=201)
async def add_shelf(shelf: NewShelf) -> Shelf:
    return one("INSERT INTO shelves (name) VALUES (?) RETURNING *", shelf.name)


@app.get("/shelves/{shelf_id}")
async def read_shelf(shelf_id: int) -> Shelf:
    return one("SELECT * FROM shelves WHERE id = ?", shelf_id)


@app.post("/shelves/{shelf_id}/books", status_code=201)
async def add_book(shelf_id: int, book: NewBook) -> Book:
    return one("INSERT INTO books (shelf, title, pages) VALUES (?, ?, ?) RETURNING *", shelf_id, book.title, book.pages)


@app.get("/shelves/{shelf_id}/books/{book_id}")
async def read_book(shelf_id: int, book_id: int) -> Book:
    return one("SELECT * FROM books WHERE shelf = ? AND id = ?", shelf_id, book_id)


@app.put("/shelves/{shelf_id}/books/{book_id}")
async def change_book(shelf_id: int, book_id: int, book: NewBook) -> Book:
    return one("UPDATE books SET title = ?, pages = ? WHERE shelf = ? AND id = ? RETURNING *", book.title, book.pages, shelf_id, book_id)


@app.delete("/shelves/{shelf_id}/books/{book_id}", status_code=204)
async def remove_book(shelf_id: int, book_id: int) -> None:
    one("DELETE FROM books WHERE shelf = ? AND id = ? RETURNING id", shelf_id, book_id)


@app.post("/reset")
async def reset() -> None:
    db.executescript("DELETE FROM books; DELETE FROM shelves")
