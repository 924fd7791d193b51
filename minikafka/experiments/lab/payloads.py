"""Generates synthetic record values that are identical in every run."""

import json
from random import Random
from typing import Final

_PAGES: Final = ("cart", "checkout", "search", "products", "account", "orders", "help")
_AGENTS: Final = (
    "Mozilla/5.0 (X11; Linux x86_64; rv:128.0) Gecko/20100101 Firefox/128.0",
    "Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) AppleWebKit/605.1.15 Mobile/15E148",
    "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 Chrome/126.0.0.0",
)


def random_values(count: int, size_bytes: int = 200) -> list[bytes]:
    """Return random values that do not compress, like encrypted data or images."""
    random = Random(0)
    return [random.randbytes(size_bytes) for _ in range(count)]


def json_events(count: int) -> list[bytes]:
    """Return JSON events of an online shop, each about 200 bytes long and with a random id."""
    random = Random(0)
    return [
        json.dumps(
            {
                "event_id": random.randbytes(16).hex(),
                "timestamp": 1_700_000_000_000 + 7 * number,
                "customer_id": random.randrange(100_000),
                "page": random.choice(_PAGES),
                "amount": {"value": random.randrange(10_000) / 100, "currency": "EUR"},
                "returning": random.random() < 0.7,
            }
        ).encode()
        for number in range(count)
    ]


def log_lines(count: int) -> list[bytes]:
    """Return lines of a web server's access log, each about 170 bytes long."""
    random = Random(0)
    return [
        (
            f"192.0.2.{random.randrange(256)} - - [14/Nov/2023:22:13:{number // 100 % 60:02} +0000]"
            f' "GET /api/v2/{random.choice(_PAGES)} HTTP/1.1" 200 {random.randrange(9_000)}'
            f' "{random.choice(_AGENTS)}"'
        ).encode()
        for number in range(count)
    ]
