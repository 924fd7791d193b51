"""A kind of modern group: the keys of its configs, and its types of the records that all have."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.protocol.types import Message
    from minikafka.server.coordinators.group.modern.member import CurrentAssignment, Target


class RecordTypes(NamedTuple):
    """Key and value of five records; assignments are converted on their way in and out."""

    epoch_key: type[Any]
    epoch_value: type[Any]
    member_key: type[Any]
    member_value: type[Any]
    target_epoch_key: type[Any]
    target_epoch_value: type[Any]
    target_key: type[Any]
    write_target: Callable[[Target], Message]
    read_target: Callable[[Any], Target]
    current_key: type[Any]
    write_current: Callable[[CurrentAssignment], Message]
    read_current: Callable[[Any], CurrentAssignment]


class GroupKind(NamedTuple):
    """`name` is its type and its protocol in ListGroups. The size is a setting of the broker."""

    name: str
    session_timeout_key: str
    heartbeat_interval_key: str
    assignment_interval_key: str
    max_size_key: str
    records: RecordTypes
    commits_offsets: bool = True
