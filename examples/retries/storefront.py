"""A shop with eight workers. /checkout asks the stock service through urllib3; /browse needs nothing.

Usage: storefront.py PORT STOCK_URL [--budget]
"""

import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import urllib3

WORKERS = 8
# A request that finds no free worker within this many seconds gets a 503.
QUEUE_TIMEOUT = 1


class Budget:
    """Allows one retry for every ten calls, and saves up to three."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.retries = 3.0

    def deposit(self) -> None:
        with self.lock:
            self.retries = min(self.retries + 0.1, 3.0)

    def withdraw(self) -> bool:
        with self.lock:
            is_allowed = self.retries >= 1
            if is_allowed:
                self.retries -= 1
            return is_allowed


class BudgetedRetry(urllib3.Retry):
    def is_retry(self, *arguments: Any, **named: Any) -> bool:
        return bool(super().is_retry(*arguments, **named)) and budget.withdraw()


def check_out() -> int:
    budget.deposit()
    try:
        return stock.request("GET", f"{sys.argv[2]}/").status
    except urllib3.exceptions.HTTPError:
        return 502


class Shop(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        status = 503
        if workers.acquire(timeout=QUEUE_TIMEOUT):
            status = check_out() if self.path == "/checkout" else 200
            workers.release()
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()


workers = threading.Semaphore(WORKERS)
budget = Budget()
policy = BudgetedRetry if "--budget" in sys.argv else urllib3.Retry
stock = urllib3.PoolManager(maxsize=WORKERS, retries=policy(total=4, backoff_factor=0.3, status_forcelist=[503]))
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Shop).serve_forever()
