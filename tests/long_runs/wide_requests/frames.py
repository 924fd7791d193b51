"""Generates, from the schemas, a request for each array of each API with that array filled."""

import struct
from collections.abc import Iterator
from typing import Any, NamedTuple
from uuid import UUID

from harness.protocol.peer import framed

from minikafka.protocol.apis import ApiKey, request_class
from minikafka.protocol.codec import encode
from minikafka.protocol.encoding import compile_element_encoder
from minikafka.protocol.schema import Field, fields_of
from minikafka.protocol.types import EncodedArray
from minikafka.server.api.served_apis import served_apis

TOPIC = "wide"
"""A topic that exists. The elements around the filled array name this topic."""
_MARK = 0x51525354
"""The number of the sample element. Its bytes are replaced to make the other elements."""
_PLAUSIBLE: dict[str, Any] = {
    "acks": 1,
    "timeout_ms": 30_000,
    "session_timeout_ms": 10_000,
    "rebalance_timeout_ms": 10_000,
    "max_bytes": 1 << 20,
    "max_wait_ms": 0,
    "group_id": "group",
    "protocol_type": "consumer",
    "transactional_id": "transaction",
    "principal": "User:somebody",
    "principal_type": "User",
    "resource_type": 2,
    "resource_type_filter": 2,
    "resource_pattern_type": 3,
    "pattern_type_filter": 3,
    "operation": 3,
    "permission_type": 3,
    "num_partitions": 1,
    "replication_factor": 1,
    "validate_only": True,
    "timestamp": -1,
    "entity_type": "user",
    "mechanism": 1,
    "iterations": 4096,
    "salted_password": b"password",
    "response_partition_limit": 2000,
}
"""Values with which a request gets past its handler's first checks."""
_INDEXES = {"index", "partition", "partition_index"}
_OPTIONAL = {"instance_id", "group_instance_id", "server_assignor", "subscribed_topic_regex"}
_LIKE_A_JOIN = {"topic_partitions", "active_tasks", "standby_tasks", "warmup_tasks"}


class Target(NamedTuple):
    """An array of a request. `path` leads from the request to the array."""

    key: ApiKey
    version: int
    path: tuple[Field, ...]
    on_controller: bool

    def __str__(self) -> str:
        listener = "controller" if self.on_controller else "broker"
        return f"{listener} {self.key.name} v{self.version} {'.'.join(f.name for f in self.path)}"


def targets() -> Iterator[Target]:
    """Yield each array of each API on both listeners, in the newest version that has the array."""
    for on_controller in (False, True):
        for key, (_, newest) in served_apis(controller=on_controller).items():
            for path in _paths(request_class(key)):
                version = min(newest, *(field.until for field in path))
                if all(field.in_version(version) for field in path):
                    yield Target(key, version, path, on_controller)


def _paths(struct_type: type) -> Iterator[tuple[Field, ...]]:
    for field in fields_of(struct_type):
        if field.is_array:
            yield (field,)
        if field.struct is not None:
            yield from ((field, *rest) for rest in _paths(field.struct))


def filled_frame(target: Target, count: int, topic_id: UUID, *, distinct: bool = True) -> bytes:
    """Encode a request whose target array has `count` elements. They are all different, or else all
    name what exists.
    """
    inner: Any = _elements(target, count, topic_id, distinct)
    owners = [request_class(target.key), *(field.struct for field in target.path[:-1])]
    for owner, field in zip(reversed(owners), reversed(target.path), strict=True):
        outer = _sample(owner, target.version, topic_id, None)
        is_wrapped = field.is_array and field is not target.path[-1]
        setattr(outer, field.name, [inner] if is_wrapped else inner)
        inner = outer
    return framed(inner, target.version)


def _elements(target: Target, count: int, topic_id: UUID, distinct: bool) -> list[Any]:
    field = target.path[-1]
    if field.struct is None:
        if field.type_name == "String":
            return [f"{number:08x}" for number in range(count)] if distinct else [TOPIC] * count
        if field.type_name == "Uuid":
            return [topic_id] * count
        is_wide = field.type_name in ("Int32", "Int64")
        return list(range(count)) if distinct and is_wide else [0] * count
    sample = _sample(field.struct, target.version, topic_id, _MARK if distinct else None)
    parts: list[bytes] = []
    message = request_class(target.key)
    compile_element_encoder(message, field.struct, target.version)(sample, parts.append)
    data = b"".join(parts)
    if not distinct:
        return EncodedArray([data] * count)
    text, number = b"%08x" % _MARK, _MARK.to_bytes(4)
    return EncodedArray(
        [data.replace(number, n.to_bytes(4)).replace(text, b"%08x" % n) for n in range(count)]
    )


def _sample(struct_type: type, version: int, topic_id: UUID, number: int | None) -> Any:
    """Return a plausible struct. Its names and indexes contain `number`, or else they exist."""
    sample = struct_type()
    for field in fields_of(struct_type):
        if not field.in_version(version) or field.name in _OPTIONAL:
            continue
        value = getattr(sample, field.name)
        if field.is_array:
            value = [] if field.name in _LIKE_A_JOIN else value
        elif field.name in _PLAUSIBLE and (number is None or not field.name.endswith("_id")):
            is_text = isinstance(_PLAUSIBLE[field.name], str)
            value = _PLAUSIBLE[field.name] if is_text == (field.type_name == "String") else value
        elif field.type_name == "String" and not field.name.endswith(("cluster_id", "pattern")):
            value = TOPIC if number is None else f"{number:08x}"
        elif field.name == "topic_id" and not hasattr(sample, "error_code"):
            value = topic_id if number is None else UUID(int=1 << 64 | number)
        elif field.name in _INDEXES:
            value = number or 0
        setattr(sample, field.name, value)
    return sample


def with_tags(key: ApiKey, version: int, count: int) -> bytes:
    """Encode a request that has `count` unknown tagged fields at its top level."""
    request = request_class(key)()
    head, body = framed(request, version), encode(request, version)
    request.unknown_tags = [(100 + number, b"") for number in range(count)]
    payload = head[4 : -len(body)] + encode(request, version)
    return struct.pack(">i", len(payload)) + payload
