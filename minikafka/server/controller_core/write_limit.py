"""Limits how much one client request may write to the metadata log.

A limit is needed because every node keeps the metadata in memory and replays each batch without
interruption, and because followers fetch at most 8 MiB at a time.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.metadata_records import encode_record
from minikafka.server.controller_core.partitions import RECORDS_PER_REQUEST
from minikafka.server.metadata.record_versions import record_version

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.metadata.record_types import MetadataRecord

BYTES_PER_REQUEST: Final = 4 << 20

_DEPENDS_ON_CLUSTER: Final = frozenset(
    {
        ApiKey.ALTER_PARTITION,
        ApiKey.ASSIGN_REPLICAS_TO_DIRS,
        ApiKey.BROKER_HEARTBEAT,
        ApiKey.BROKER_REGISTRATION,
        ApiKey.ELECT_LEADERS,
        ApiKey.UNREGISTER_BROKER,
        ApiKey.UPDATE_FEATURES,
    }
)
"""The commands that write a record for each affected partition. They must succeed in a cluster of
any size, and the limit on a request's elements keeps everything else that they write small.
"""


def require_small_write(
    api_key: int, records: Sequence[MetadataRecord], metadata_version: int
) -> None:
    """Raise `POLICY_VIOLATION` if a request would write too many records or too many bytes."""
    if api_key in _DEPENDS_ON_CLUSTER:
        return
    if len(records) > RECORDS_PER_REQUEST:
        raise KafkaError(
            ErrorCode.POLICY_VIOLATION, "Unable to perform excessively large batch operation."
        )
    size_bytes = 0
    for record in records:
        size_bytes += len(encode_record(record, record_version(record, metadata_version)))
        if size_bytes > BYTES_PER_REQUEST:
            raise KafkaError(
                ErrorCode.POLICY_VIOLATION,
                f"The request would write more than {BYTES_PER_REQUEST} bytes of metadata.",
            )
