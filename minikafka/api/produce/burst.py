"""Serves single-partition produces that have arrived together, with one write for each log.

They may have been pipelined on one connection or come from many. Each request gets the answer that
it would get alone (ADR 24).
"""

from __future__ import annotations

from collections.abc import Iterable
from struct import error as StructError
from typing import TYPE_CHECKING

from minikafka.api.produce.single_partition import FIRST_FLEXIBLE, ProduceTemplate, find_template
from minikafka.api.request_header import CLIENT_ID_AT, read_client_id, unpack_fixed
from minikafka.metadata.topic_names import INTERNAL_TOPICS
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ProtocolError

if TYPE_CHECKING:
    from minikafka.api.request_templates import RequestTemplates
    from minikafka.api.services import BrokerServices
    from minikafka.network.exchange import Answer
    from minikafka.replication.partition import Partition

_PRODUCE = int(ApiKey.PRODUCE)
_Requests = tuple[ProduceTemplate, list[memoryview], list[int]]
"""The requests to one partition: their template, records and correlation ids."""


def serve_burst(services: BrokerServices, frames: Iterable[memoryview]) -> list[Answer]:
    """Serve `frames` up to the first that needs the dispatcher; returns their answers."""
    order, by_partition = _parse(services.request_templates, frames)
    answers = {}
    for partition, (template, batches, correlation_ids) in by_partition.items():
        answered = template.serve_all(partition, correlation_ids, batches)
        if len(answered) == len(order):
            return answered
        answers[template] = iter(answered)
    return [next(answers[template]) for template in order]


def _parse(
    templates: RequestTemplates, frames: Iterable[memoryview]
) -> tuple[list[ProduceTemplate], dict[Partition, _Requests]]:
    """The template of each request that can be served here, and those requests by partition."""
    order: list[ProduceTemplate] = []
    found: dict[Partition, _Requests] = {}
    template, head, at = None, b"", 0
    for frame in frames:
        try:
            api_key, version, correlation_id, client_id_size = unpack_fixed(frame)
            if api_key != _PRODUCE:
                break
            # Mostly a request is like the one before, from its client id up to its records.
            if not (
                template
                and version == template.version
                and frame[CLIENT_ID_AT:at].tobytes() == head
            ):
                _, start = read_client_id(frame, client_id_size, 1 + (version >= FIRST_FLEXIBLE))
                template, at = find_template(templates, version, frame, start)
                if template is None or (partition := template.requested.partition) is None:
                    break
                first, batches, correlation_ids = found.setdefault(partition, (template, [], []))
                # Who may write to an internal topic depends on the client id.
                if first is not template or partition.retired or partition.topic in INTERNAL_TOPICS:
                    break
                head = frame[CLIENT_ID_AT:at].tobytes()
            records = template.records(frame, at)
        except (ProtocolError, StructError):
            break  # the dispatcher says what is wrong with it
        if records is None:
            break
        order.append(template)
        batches.append(records)
        correlation_ids.append(correlation_id)
    return order, found
