"""A FastAPI service with the OAuth2 password flow. It finds PostgreSQL through PGHOST, PGPORT and PGUSER."""

import os
import secrets
import time
from typing import Annotated, Any
from uuid import UUID

import jwt
from fastapi import Depends, FastAPI, HTTPException
from fastapi.security import OAuth2PasswordBearer, OAuth2PasswordRequestForm
from psycopg.rows import dict_row
from psycopg_pool import ConnectionPool
from pydantic import BaseModel

KEY = secrets.token_hex(32)
TOKEN_SECONDS = int(os.environ.get("TOKEN_SECONDS", "1800"))

app = FastAPI()
pool = ConnectionPool(open=True, timeout=2)
Row = dict[str, Any]


class Item(BaseModel):
    sku: UUID
    title: str


def one(query: str, *values: object, missing: int = 404) -> Row:
    """Commits one statement and returns its row."""
    with pool.connection() as connection:
        row: Row | None = connection.cursor(row_factory=dict_row).execute(query, values).fetchone()
    if row is None:
        raise HTTPException(missing)
    return row


def current_user(token: Annotated[str, Depends(OAuth2PasswordBearer(tokenUrl="token"))]) -> str:
    try:
        return str(jwt.decode(token, KEY, algorithms=["HS256"])["sub"])
    except jwt.InvalidTokenError as error:
        raise HTTPException(401, headers={"WWW-Authenticate": "Bearer"}) from error


User = Annotated[str, Depends(current_user)]


@app.post("/token")
def log_in(form: Annotated[OAuth2PasswordRequestForm, Depends()]) -> Row:
    query = "SELECT name FROM accounts WHERE name = %s AND password = crypt(%s, password)"
    account = one(query, form.username, form.password, missing=401)
    token = jwt.encode({"sub": account["name"], "exp": int(time.time()) + TOKEN_SECONDS}, KEY)
    return {"access_token": token, "token_type": "bearer"}


@app.post("/items", status_code=201)
def create(item: Item, user: User) -> Row:
    return one("INSERT INTO items (owner, sku, title) VALUES (%s, %s, %s) RETURNING *", user, item.sku, item.title)


@app.get("/items/{key}")
def read(key: int, user: User) -> Row:
    return one("SELECT * FROM items WHERE id = %s AND owner = %s", key, user)


@app.put("/items/{key}")
def update(key: int, item: Item, user: User) -> Row:
    query = "UPDATE items SET sku = %s, title = %s WHERE id = %s AND owner = %s RETURNING *"
    return one(query, item.sku, item.title, key, user)


@app.delete("/items/{key}", status_code=204)
def delete(key: int, user: User) -> None:
    one("DELETE FROM items WHERE id = %s AND owner = %s RETURNING id", key, user)
