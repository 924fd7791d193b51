"""Defines the config names and record types in which consumer, share and streams groups differ."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.protocol.types import Message
    from minikafka.server.coordinators.group.modern.member import CurrentAssignment, Target


class RecordTypes(NamedTuple):
    """The classes of the log records that consumer, share and streams groups each have.

    The five records hold the group epoch, a member's metadata, the assignment epoch, a member's
    target assignment and a member's current assignment. The `read_*` and `write_*` functions
    convert assignments from and to record values.
    """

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
    """The config names and record types of consumer, share or streams groups.

    ListGroups reports `name` as both the group type and the protocol type. `max_size_key` is a
    broker setting, while the other keys are group configs.
    """

    name: str
    session_timeout_key: str
    heartbeat_interval_key: str
    assignment_interval_key: str
    max_size_key: str
    records: RecordTypes
    commits_offsets: bool = True
