"""Tests that the error responses of controller commands match Kafka 4.3's `getErrorResponse`."""

from collections.abc import Callable
from typing import Any

import pytest

from minikafka.protocol.apis import ApiKey, response_class
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import alter_client_quotas as quotas
from minikafka.protocol.messages import alter_partition_reassignments as reassignments
from minikafka.protocol.messages import alter_user_scram_credentials as scram
from minikafka.protocol.messages import create_partitions, create_topics, delete_topics
from minikafka.protocol.messages import elect_leaders as elections
from minikafka.protocol.schema import fields_of
from minikafka.protocol.types import Message
from minikafka.server.controller_core.commands import COMMANDS

CODE = ErrorCode.NOT_CONTROLLER
GENERIC = "This is not the correct controller for this cluster."
Expected = Callable[[str | None], Message]
"""Builds the expected error response for a message. None means the error's default message."""

REFUSED: list[tuple[Message, Expected]] = [
    (
        create_topics.CreateTopicsRequest(topics=[create_topics.CreatableTopic(name="a")]),
        lambda text: create_topics.CreateTopicsResponse(
            topics=[
                create_topics.CreatableTopicResult(name="a", error_code=CODE, error_message=text)
            ]
        ),
    ),
    (
        delete_topics.DeleteTopicsRequest(topics=[delete_topics.DeleteTopicState(name="a")]),
        lambda text: delete_topics.DeleteTopicsResponse(
            responses=[delete_topics.DeletableTopicResult(name="a", error_code=CODE)]
        ),
    ),
    (
        create_partitions.CreatePartitionsRequest(
            topics=[create_partitions.CreatePartitionsTopic(name="a", assignments=None)]
        ),
        lambda text: create_partitions.CreatePartitionsResponse(
            results=[
                create_partitions.CreatePartitionsTopicResult(
                    name="a", error_code=CODE, error_message=text
                )
            ]
        ),
    ),
    (
        elections.ElectLeadersRequest(
            topic_partitions=[elections.TopicPartitions(topic="a", partitions=[1])]
        ),
        lambda text: elections.ElectLeadersResponse(
            error_code=CODE,
            replica_election_results=[
                elections.ReplicaElectionResult(
                    topic="a",
                    partition_result=[
                        elections.PartitionResult(
                            partition_id=1, error_code=CODE, error_message=text
                        )
                    ],
                )
            ],
        ),
    ),
    (
        reassignments.AlterPartitionReassignmentsRequest(
            topics=[
                reassignments.ReassignableTopic(
                    name="a", partitions=[reassignments.ReassignablePartition(partition_index=1)]
                )
            ]
        ),
        lambda text: reassignments.AlterPartitionReassignmentsResponse(
            error_code=CODE,
            error_message=text,
            responses=[
                reassignments.ReassignableTopicResponse(
                    name="a",
                    partitions=[
                        reassignments.ReassignablePartitionResponse(
                            partition_index=1, error_code=CODE, error_message=text
                        )
                    ],
                )
            ],
        ),
    ),
    (
        quotas.AlterClientQuotasRequest(
            entries=[
                quotas.AlterClientQuotasRequestEntryData(
                    entity=[quotas.EntityData(entity_type="user", entity_name="u")]
                )
            ]
        ),
        lambda text: quotas.AlterClientQuotasResponse(
            entries=[
                quotas.AlterClientQuotasResponseEntryData(
                    error_code=CODE,
                    error_message=GENERIC,
                    entity=[quotas.EntityData(entity_type="user", entity_name="u")],
                )
            ]
        ),
    ),
    (
        scram.AlterUserScramCredentialsRequest(
            deletions=[scram.ScramCredentialDeletion(name="a")],
            upsertions=[scram.ScramCredentialUpsertion(name=name) for name in "ab"],
        ),
        lambda text: scram.AlterUserScramCredentialsResponse(
            results=[
                scram.AlterUserScramCredentialsResult(
                    user=user, error_code=CODE, error_message=text
                )
                for user in "ab"
            ]
        ),
    ),
]


@pytest.mark.parametrize(("request_", "expected"), REFUSED, ids=lambda v: type(v).__name__)
async def test_error_is_reported_for_each_item(
    cluster: Any, request_: Message, expected: Expected
) -> None:
    newest = request_.versions[1]
    for text in ("Some text", None):
        cluster.controller.answers.append(KafkaError(ErrorCode.NOT_CONTROLLER, text or ""))
        assert await cluster.ask(request_, newest) == expected(text)


@pytest.mark.parametrize("key", COMMANDS)
def test_every_command_response_can_report_an_error(key: ApiKey) -> None:
    has_error_code = any(field.name == "error_code" for field in fields_of(response_class(key)))
    assert has_error_code or COMMANDS[key].refusal is not None
