"""The request handler that lists SCRAM users, ACLs and quotas. Passwords are never available."""

import re
from functools import partial
from typing import Final

from minikafka.console.arguments import Arguments, Json
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session
from minikafka.text.wording import size_text
from minikafka_client import Admin, BrokerError, ErrorCode, PatternType

_USERS_TIMEOUT_MS: Final = 5000
_NUMBER: Final = re.compile(r"[0-9][0-9,]*(?:\.[0-9]+)?")
_UNITS: Final = {"GiB": 2**30, "GB": 10**9, "MiB": 2**20, "MB": 10**6, "KiB": 2**10, "kB": 10**3}

_Rows = list[list[str]]


async def _users(admin: Admin) -> _Rows:
    # Apache Kafka 4.3 never responds to this request if the client lacks permission.
    users = await admin.describe_scram_credentials(timeout_ms=_USERS_TIMEOUT_MS)
    return [[user, name, str(count)] for user, own in users.items() for name, count in own.items()]


async def _acls(admin: Admin) -> _Rows:
    return [
        [
            acl.principal,
            *(
                each.name.lower().replace("_", " ")
                for each in (acl.permission, acl.operation, acl.resource_type)
            ),
            acl.resource_name + (" (prefix)" if acl.pattern_type == PatternType.PREFIXED else ""),
            acl.host,
        ]
        for acl in await admin.describe_acls()
    ]


async def _quotas(admin: Admin) -> _Rows:
    return [
        [
            ", ".join(f"{k} {'(default)' if name is None else name}" for k, name in entity.items()),
            quota,
            f"{limit:,.0f}" if limit.is_integer() else f"{limit:,}",
            _rate(limit) if quota.endswith("byte_rate") else "",
        ]
        for entity, limits in await admin.describe_client_quotas()
        for quota, limit in limits.items()
    ]


def _rate(limit: float) -> str:
    """Format a byte rate, in a unit that keeps it exact if there is one.

    The page does not do this, because the filter must find the text that a row shows.
    """
    for unit, size in _UNITS.items():
        if limit >= size and 10 * limit % size == 0:
            return f"{limit / size:,.12g} {unit}/s"
    return f"{size_text(limit)}/s"


_KINDS: Final = {"users": _users, "rights": _acls, "quotas": _quotas}


def _sort_key(column: int, row: list[str]) -> tuple[float, str]:
    text = row[column]
    return float(text.replace(",", "")) if _NUMBER.fullmatch(text) else 0, text.casefold()


async def listing(session: Session, arguments: Arguments) -> Json:
    """Return one page of users, ACLs or quotas.

    The `sort` argument names a column by its index. If the cluster rejects the request,
    the `refusal` field contains the reason.
    """
    kind = arguments.choice("kind", _KINDS)

    async def ask() -> _Rows:
        return sorted(await _KINDS[kind](await session.admin("access")))

    rows, refusal = [], None
    try:
        rows = await session.cache.get(Query(kind, ask, lambda found: 2 + len(found) / 500))
    except BrokerError as error:
        is_open = error.code is ErrorCode.SECURITY_DISABLED
        refusal = (
            "No authorizer is configured, so every client may perform every operation."
            if is_open
            else str(error)
        )
    keys = {
        str(column): partial(_sort_key, column) for column in range(len(rows[0]) if rows else 0)
    }
    matching = [row for row in rows if arguments.matches(" ".join(row))]
    shown, paging = arguments.page_of(arguments.in_order(matching, keys) if rows else [])
    return {"rows": list(shown), **paging, "refusal": refusal}
