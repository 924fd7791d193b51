"""Every API declares its required permissions, the manual lists them, and the broker enforces
each.

A new API is covered automatically. The test sends its request for resources named `r`, as a user
who has every permission except one of the declared ones on `r`. `CASES` has the APIs that need
more specific requests.
"""

import asyncio
import gc
import re
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import pytest
from harness.protocol.any_message import error_codes, request_of
from simulation.security.rights.stage import CONTROLLER_SASL_PORT, acl, creating, simulated

from minikafka.protocol.apis import ADVERTISED_BROKER, ADVERTISED_CONTROLLER, ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import streams_group_heartbeat as streams
from minikafka.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
)
from minikafka.protocol.messages.alter_share_group_offsets import AlterShareGroupOffsetsRequest
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from minikafka.protocol.messages.create_delegation_token import CreateDelegationTokenRequest
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.share_fetch import ShareFetchRequest
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.protocol.schema import fields_of
from minikafka.records.builder import build_batch
from minikafka.server.api.served_apis import SERVED, SERVED_BY_CONTROLLER
from minikafka.server.dispatch.handlers import Api, handles
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.server.settings.presets import ALONE

OPEN_TO_ALL = {ApiKey.API_VERSIONS, ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE}
# These two check the token's owner instead of ACLs.
OPEN_TO_ALL |= {ApiKey.RENEW_DELEGATION_TOKEN, ApiKey.EXPIRE_DELEGATION_TOKEN}
DENIALS = {right.denial for right in Permission}
APIS = {
    **{(key, False): Api(key, ADVERTISED_BROKER[key], module) for key, module in SERVED.items()},
    **{
        (key, True): Api(key, ADVERTISED_CONTROLLER[key], module)
        for key, module in SERVED_BY_CONTROLLER.items()
    },
}
"""The served APIs, keyed by (API key, whether the controller listener serves it)."""


class Case(NamedTuple):
    """A request that is denied if the user lacks all of `rights`, and allowed if the user has any
    one.

    `fields` are set wherever the request has a field of that name. A denial is recognized by the
    error `code`, which defaults to that of the first permission, or by `shows(response)` being
    false. The permissions are denied on the resource `denied_on`, if the type has names.
    """

    rights: tuple[Permission, ...]
    fields: dict
    version: int | None
    code: int | None
    shows: Callable | None
    denied_on: str


def case(*rights, version=None, code=None, shows=None, denied_on="r", **fields):
    return Case(rights, {"timeout_ms": 1000} | fields, version, code, shows, denied_on)


def lists_the_topic(answer):
    return any(topic.name == "r" for topic in answer.topics)


def of_configs(topic, group, cluster):
    return [
        case(topic, resource_type=2),
        case(group, resource_type=32),
        case(cluster, resource_type=4, resource_name="1"),
        case(cluster, resource_type=16),
    ]


_ALTERED = [
    *of_configs(
        Permission.ALTER_TOPIC_CONFIGS,
        Permission.ALTER_GROUP_CONFIGS,
        Permission.ALTER_CLUSTER_CONFIGS,
    ),
    # A node must not validate this invalid change, because that opens files and reveals details.
    case(
        Permission.ALTER_CLUSTER_CONFIGS, resource_type=4, resource_name="1", name="num.io.threads"
    ),
]
_NEW = {
    "denied_on": "new",
    "name": "new",
    "num_partitions": 1,
    "replication_factor": 1,
    "assignments": [],
    "configs": [],
}
_ACL = {"operation": 3, "permission_type": 3, "resource_type": 2, "resource_type_filter": 2}
_IN_TRANSACTION = build_batch(
    [(-1, None, b"x", ())], producer_id=7, producer_epoch=0, base_sequence=0, transactional=True
)
_CLUSTER_OPERATIONS = {
    "include_cluster_authorized_operations": True,
    "shows": lambda answer: answer.cluster_authorized_operations,
}
_OF_OTHER_GROUPS = {key for key in SERVED if re.search("(SHARE|STREAMS)_GROUP_(?!STATE)", key.name)}
_JOINS_STREAMS = {
    "group_id": "streams",
    "member_epoch": 0,
    "rebalance_timeout_ms": 60_000,
    **dict.fromkeys(("instance_id", "task_offsets", "task_end_offsets")),
    **{f"{role}_tasks": [] for role in ("active", "standby", "warmup")},
    "topology": streams.Topology(
        subtopologies=[
            streams.Subtopology(
                source_topics=["r"],
                # This topic can never be created, so every heartbeat tries again.
                state_changelog_topics=[streams.TopicInfo(name="log", replication_factor=9)],
            )
        ]
    ),
}
CASES = {
    ApiKey.SHARE_GROUP_DESCRIBE: [case(Permission.DESCRIBE_TOPIC, group_ids=["share"])],
    ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS: [
        case(Permission.DESCRIBE_TOPIC),
        case(
            Permission.DESCRIBE_TOPIC,
            group_id="share",
            topics=None,
            shows=lambda answer: answer.groups[0].topics,
        ),
    ],
    ApiKey.CREATE_PARTITIONS: [
        case(Permission.ALTER_TOPIC),
        # An error about the count would reveal that the topic exists.
        case(Permission.ALTER_TOPIC, count=2**31 - 1),
    ],
    ApiKey.ALTER_SHARE_GROUP_OFFSETS: [case(Permission.READ_TOPIC, group_id="idle")],
    ApiKey.DELETE_SHARE_GROUP_OFFSETS: [case(Permission.READ_TOPIC, group_id="idle")],
    ApiKey.STREAMS_GROUP_DESCRIBE: [case(Permission.DESCRIBE_TOPIC, group_ids=["streams"])],
    ApiKey.STREAMS_GROUP_HEARTBEAT: [
        case(Permission.DESCRIBE_TOPIC, **_JOINS_STREAMS),
        case(
            Permission.CREATE_TOPIC,
            Permission.CREATE_IN_CLUSTER,
            **_JOINS_STREAMS,
            denied_on="log",
            shows=lambda answer: "Unauthorized to CREATE" not in answer.status[-1].status_detail,
        ),
    ],
    ApiKey.PRODUCE: [
        case(Permission.WRITE_TOPIC, acks=1),
        case(Permission.WRITE_TOPIC, acks=1, version=12),
        case(Permission.WRITE_TOPIC, acks=1, records=_IN_TRANSACTION),
        case(Permission.WRITE_TRANSACTIONAL_ID, acks=1, records=_IN_TRANSACTION),
    ],
    ApiKey.FETCH: [
        case(Permission.READ_TOPIC),
        case(Permission.READ_TOPIC, version=4),
        case(
            Permission.CLUSTER_ACTION,
            version=12,
            replica_id=2,
            code=ErrorCode.TOPIC_AUTHORIZATION_FAILED,
        ),
    ],
    ApiKey.METADATA: [
        case(Permission.DESCRIBE_TOPIC),
        case(
            Permission.DESCRIBE_TOPIC,
            version=9,
            name="missing",
            denied_on="missing",
            allow_auto_topic_creation=False,
        ),
        case(Permission.DESCRIBE_TOPIC, topics=None, shows=lists_the_topic),
        case(Permission.DESCRIBE_CLUSTER, version=9, **_CLUSTER_OPERATIONS),
        case(
            Permission.CREATE_TOPIC,
            Permission.CREATE_IN_CLUSTER,
            version=9,
            name="new",
            denied_on="new",
        ),
    ],
    ApiKey.OFFSET_FOR_LEADER_EPOCH: [case(Permission.DESCRIBE_TOPIC, Permission.CLUSTER_ACTION)],
    ApiKey.FIND_COORDINATOR: [
        case(Permission.DESCRIBE_GROUP),
        case(Permission.DESCRIBE_TRANSACTIONAL_ID, key_type=1),
        case(Permission.CLUSTER_ACTION, key_type=2, coordinator_keys=["group:topic:0"]),
    ],
    ApiKey.LIST_GROUPS: [
        case(
            Permission.DESCRIBE_GROUP,
            Permission.DESCRIBE_CLUSTER,
            states_filter=[],
            types_filter=[],
            shows=lambda answer: answer.groups,
        )
    ],
    ApiKey.CREATE_TOPICS: [
        case(Permission.CREATE_TOPIC, Permission.CREATE_IN_CLUSTER, **_NEW, validate_only=True),
        case(
            Permission.DESCRIBE_TOPIC_CONFIGS,
            **_NEW,
            validate_only=True,
            shows=lambda answer: answer.topics[0].configs,
        ),
    ],
    ApiKey.DELETE_TOPICS: [
        case(
            Permission.DESCRIBE_TOPIC,
            Permission.DELETE_IN_CLUSTER,
            version=5,
            topic_names=["missing"],
            denied_on="missing",
        ),
        case(Permission.DELETE_TOPIC, Permission.DELETE_IN_CLUSTER, version=5),
    ],
    ApiKey.INIT_PRODUCER_ID: [
        case(Permission.WRITE_TRANSACTIONAL_ID),
        case(
            Permission.IDEMPOTENT_WRITE,
            Permission.WRITE_TOPIC,
            transactional_id=None,
            denied_on="*",
        ),
    ],
    ApiKey.ADD_PARTITIONS_TO_TXN: [
        case(Permission.CLUSTER_ACTION),
        case(Permission.WRITE_TRANSACTIONAL_ID, version=3),
        case(Permission.WRITE_TOPIC, version=3),
    ],
    ApiKey.WRITE_TXN_MARKERS: [case(Permission.CLUSTER_ACTION, Permission.ALTER_CLUSTER)],
    ApiKey.DESCRIBE_ACLS: [case(Permission.DESCRIBE_CLUSTER, **_ACL)],
    ApiKey.CREATE_ACLS: [case(Permission.ALTER_CLUSTER, **_ACL)],
    ApiKey.DELETE_ACLS: [case(Permission.ALTER_CLUSTER, **_ACL)],
    ApiKey.DESCRIBE_CONFIGS: [
        *of_configs(
            Permission.DESCRIBE_TOPIC_CONFIGS,
            Permission.DESCRIBE_GROUP_CONFIGS,
            Permission.DESCRIBE_CLUSTER_CONFIGS,
        ),
        case(Permission.DESCRIBE_CLUSTER_CONFIGS, resource_type=8, resource_name="1"),
    ],
    ApiKey.ALTER_CONFIGS: _ALTERED,
    ApiKey.INCREMENTAL_ALTER_CONFIGS: [
        *_ALTERED,
        case(Permission.ALTER_CLUSTER_CONFIGS, resource_type=8, resource_name="1"),
    ],
    ApiKey.CREATE_DELEGATION_TOKEN: [case(Permission.CREATE_TOKENS_OF_USER, denied_on="r:r")],
    ApiKey.DESCRIBE_DELEGATION_TOKEN: [
        case(
            Permission.DESCRIBE_DELEGATION_TOKEN,
            Permission.DESCRIBE_TOKENS_OF_USER,
            owners=None,
            denied_on="*",
            shows=lambda answer: answer.tokens,
        )
    ],
    ApiKey.DESCRIBE_CLUSTER: [case(Permission.DESCRIBE_CLUSTER, **_CLUSTER_OPERATIONS)],
    ApiKey.DESCRIBE_TRANSACTIONS: [
        case(Permission.DESCRIBE_TOPIC, shows=lambda answer: answer.transaction_states[0].topics)
    ],
    ApiKey.LIST_TRANSACTIONS: [
        case(
            Permission.DESCRIBE_TRANSACTIONAL_ID,
            state_filters=[],
            producer_id_filters=[],
            shows=lambda answer: answer.transaction_states,
        )
    ],
    ApiKey.OFFSET_FETCH: [
        case(Permission.DESCRIBE_TOPIC, member_id=None),
        case(Permission.DESCRIBE_TOPIC, version=1),
    ],
    ApiKey.SHARE_FETCH: [
        case(
            Permission.READ_TOPIC,
            acknowledgement_batches=[],
            forgotten_topics_data=[],
            share_session_epoch=0,
            share_acquire_mode=0,
            is_renew_ack=False,
        )
    ],
    ApiKey.SHARE_ACKNOWLEDGE: [case(Permission.READ_TOPIC, share_session_epoch=-1)],
    ApiKey.DESCRIBE_TOPIC_PARTITIONS: [
        case(Permission.DESCRIBE_TOPIC),
        case(Permission.DESCRIBE_TOPIC, topics=[], shows=lists_the_topic),
    ],
}


def cases_of(key, at_controller):
    stated = APIS[key, at_controller].rights
    is_the_quorums = at_controller and key is ApiKey.FETCH
    special = [] if is_the_quorums else CASES.get(key, [])
    special = [each for each in special if set(each.rights) <= set(stated)]
    covered = {right for each in special for right in each.rights}
    return [case(right) for right in stated if right not in covered] + special


def name_everything(struct, version, topic_id, fields):
    for field in fields_of(type(struct)):
        if not field.in_version(version):
            continue
        if field.name in fields:
            setattr(struct, field.name, fields[field.name])
        elif field.struct is not None and field.is_array:
            for element in getattr(struct, field.name):
                name_everything(element, version, topic_id, fields)
        elif field.type_name == "String" and field.name != "cluster_id":
            setattr(struct, field.name, ["r"] if field.is_array else "r")
        elif field.name == "topic_id":
            struct.topic_id = topic_id


async def create_resources(stage):
    """Create a topic, a group that reads it and a transaction that writes to it, all named `r`.

    Also create a delegation token that belongs to another user.
    """
    await stage.operate(creating("r"))
    for key_type in (0, 1):
        await stage.operate(FindCoordinatorRequest(key_type=key_type, coordinator_keys=["r"]))
    joining = ConsumerGroupHeartbeatRequest(
        group_id="r",
        member_id="m",
        rebalance_timeout_ms=60_000,
        subscribed_topic_names=["r"],
        topic_partitions=[],
    )
    assert not (await stage.operate(joining)).error_code
    producer = await stage.operate(
        InitProducerIdRequest(transactional_id="r", transaction_timeout_ms=60_000)
    )
    adding = AddPartitionsToTxnRequest(
        v3_and_below_transactional_id="r",
        v3_and_below_producer_id=producer.producer_id,
        v3_and_below_topics=[AddPartitionsToTxnTopic(name="r", partitions=[0])],
    )
    assert not error_codes(await stage.operate(adding, 3))
    bob = await stage.connect("bob")
    assert not (await bob.ask(CreateDelegationTokenRequest(), 3)).error_code
    await stage.grant(*(acl("alice", right, "*") for right in Permission))


async def create_other_groups(stage):
    """Create the groups `share` and `streams`, which read `r`, and the empty share group `idle`."""
    assert not (await stage.operate(AlterShareGroupOffsetsRequest(group_id="idle"))).error_code
    joining = streams.StreamsGroupHeartbeatRequest(member_id="m", **_JOINS_STREAMS)
    assert not (await stage.operate(joining)).error_code
    worker = ShareGroupHeartbeatRequest(
        group_id="share", member_id="m", subscribed_topic_names=["r"]
    )
    await stage.operate(worker)
    # The share partition's state is initialized during these virtual seconds.
    await asyncio.sleep(5)
    assert (await stage.operate(worker)).assignment.topic_partitions


def young_garbage():
    """Return the new objects that only reference cycles keep. A refusal must not leave any."""
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        gc.collect(0)
        return list(gc.garbage)
    finally:
        gc.set_debug(0)
        gc.garbage.clear()


@pytest.mark.parametrize(
    ("key", "at_controller"),
    [api for api in APIS if api[0] not in OPEN_TO_ALL],
    ids=lambda value: value.name if isinstance(value, ApiKey) else ("broker", "controller")[value],
)
@simulated(settings={"delegation.token.secret.key": "key", **ALONE})
async def test_each_declared_permission_is_enforced(stage, key, at_controller):
    await create_resources(stage)
    if key in _OF_OTHER_GROUPS:
        await create_other_groups(stage)
    topic_id = stage.image().topics["r"].topic_id
    alice = await stage.connect("alice", port=CONTROLLER_SASL_PORT if at_controller else None)

    async def is_refused(each, lacking):
        denials = [acl("alice", right, each.denied_on, deny=True) for right in lacking]
        version = each.version or APIS[key, at_controller].max_version
        request = request_of(key, version)
        name_everything(request, version, topic_id, each.fields)
        if key is ApiKey.SHARE_ACKNOWLEDGE:  # ShareAcknowledge needs a share session.
            await alice.ask(ShareFetchRequest(group_id="r", member_id="r"), version)
        await stage.grant(*denials)
        gc.collect(0)
        answer = await alice.ask(request, version)
        assert not [left for left in young_garbage() if type(left) in (type(request), KafkaError)]
        await stage.revoke(*denials)
        if each.shows:
            return not each.shows(answer)
        found = error_codes(answer) & DENIALS
        assert found <= {each.code or each.rights[0].denial}, answer
        return bool(found)

    cases = cases_of(key, at_controller)
    assert cases, "only the APIs in OPEN_TO_ALL may require no permission"
    for each in cases:
        assert await is_refused(each, each.rights), each
    for each in cases:  # Allowed requests change the cluster, so they come last.
        for right in each.rights:
            assert not await is_refused(each, set(each.rights) - {right}), (each, right)


def test_handler_must_declare_its_permissions():
    with pytest.raises(AssertionError, match="must declare the permissions"):
        handles(ApiKey.PRODUCE)


def test_docs_list_the_permissions_of_every_api():
    text = (Path(__file__).parents[4] / "docs/reference/security.md").read_text()
    table = text.partition("| Permission | APIs |\n")[2].partition("\n\n")[0]
    listed = {
        (operation, resource, api)
        for operation, resource, apis in re.findall(r"\| (\w+) on (\w+) \| (.*) \|", table)
        for api in re.findall(r"`(\w+)`", apis)
    }
    stated = {
        (right.operation.name, right.resource_type.name, key.name.title().replace("_", ""))
        for (key, _), api in APIS.items()
        for right in api.rights
    }
    assert listed == stated
