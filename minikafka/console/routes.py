"""The routes of the console's HTTP API, relative to `api/`.

GET requests never change the cluster. All changes use POST.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Final

from minikafka.console.arguments import Arguments
from minikafka.console.views import (
    access,
    broker,
    cluster,
    dead_letters,
    drafts,
    group_changes,
    group_list,
    groups,
    records,
    schemas,
    topic_changes,
    topic_list,
    topics,
    transactions,
    writing,
)
from minikafka.console.watching.session import Session

Handler = Callable[[Session, Arguments], Awaitable[object]]
"""A request handler. It returns a JSON-serializable value, or an async generator of bytes for a
file download.
"""

VIEWS: Final[Mapping[str, Handler]] = {
    "cluster": cluster.overview,
    "health": cluster.health,
    "rates": cluster.rates,
    "broker": broker.single,
    "topics": topic_list.listing,
    "topics/sizes": topic_list.sizes,
    "topic": topics.partitions,
    "topic/configs": topics.configs,
    "topic/outline": topic_changes.outline,
    "topic/preview": topic_changes.preview,
    "records": records.page,
    "records/export": records.export,
    "record": records.single,
    "record/part": records.part,
    "record/draft": drafts.draft,
    "record/schema": drafts.schema,
    "dead-letters": dead_letters.listing,
    "schemas": schemas.listing,
    "schema": schemas.single,
    "groups": group_list.listing,
    "groups/lags": group_list.lags,
    "group": groups.single,
    "transactions": transactions.overview,
    "access": access.listing,
}

CHANGES: Final[Mapping[str, Handler]] = {
    "topic/create": topic_changes.create,
    "topic/grow": topic_changes.grow,
    "topic/configure": topic_changes.configure,
    "topic/empty": topic_changes.empty,
    "topic/delete": topic_changes.delete,
    "record/write": writing.write,
    "record/resend": writing.resend,
    "dead-letters/plan": dead_letters.plan,
    "dead-letters/resend": dead_letters.resend,
    "schema/check": schemas.check,
    "group/plan": group_changes.plan,
    "group/reset": group_changes.reset,
    "group/forget": group_changes.forget,
    "group/delete": group_changes.delete,
}
