"""The products of ACLs, delegation tokens, SCRAM credentials and quotas."""

from typing import Any

from long_runs.wide_requests.products.stage import Stage, chunks
from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType
from minikafka.protocol.messages import alter_client_quotas
from minikafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialUpsertion,
)
from minikafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from minikafka.protocol.messages.create_delegation_token import (
    CreatableRenewers,
    CreateDelegationTokenRequest,
)
from minikafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from minikafka.protocol.messages.describe_acls import DescribeAclsRequest
from minikafka.protocol.messages.describe_client_quotas import DescribeClientQuotasRequest
from minikafka.protocol.messages.describe_delegation_token import DescribeDelegationTokenRequest
from minikafka.protocol.messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    UserName,
)
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.renew_delegation_token import RenewDelegationTokenRequest
from minikafka.server.broker_services.audit_log import MAX_LINES_PER_WINDOW

_ANY_ACL: dict[str, Any] = {
    "resource_type_filter": ResourceType.ANY,
    "resource_name_filter": None,
    "pattern_type_filter": PatternType.ANY,
    "principal_filter": None,
    "host_filter": None,
    "operation": AclOperation.ANY,
    "permission_type": PermissionType.ANY,
}


def _acl(name: str, user: str, **fields: Any) -> AclCreation:
    defaults = {
        "resource_type": ResourceType.TOPIC,
        "resource_pattern_type": PatternType.LITERAL,
        "host": "*",
        "operation": AclOperation.READ,
        "permission_type": PermissionType.ALLOW,
    }
    return AclCreation(resource_name=name, principal=f"User:{user}", **(defaults | fields))


def _create(stage: Stage, acls: list[AclCreation]) -> None:
    stage.call_all((CreateAclsRequest(creations=some) for some in chunks(acls, 5000)), 3)


def _host(number: int) -> str:
    return f"10.0.{number // 256}.{number % 256}"


def _ask_for_names(stage: Stage, names: list[str]) -> None:
    topics = [MetadataRequestTopic(name=name) for name in names]
    with stage.node.log_in("nobody") as peer:  # Logging the first denials is a fixed cost.
        others = [MetadataRequestTopic(name=str(n)) for n in range(MAX_LINES_PER_WINDOW)]
        peer.call(MetadataRequest(topics=others), 12)
    stage.ask(MetadataRequest(topics=topics), 12, users=["nobody"])


def hosts_and_names(stage: Stage) -> None:
    _create(stage, [_acl("*", "*", host=_host(number)) for number in range(2000)])
    _ask_for_names(stage, [f"name-{number}" for number in range(2900)])


def prefixes_and_names(stage: Stage) -> None:
    prefixed = PatternType.PREFIXED
    _create(stage, [_acl("p" * n, "other", resource_pattern_type=prefixed) for n in range(1, 240)])
    _ask_for_names(stage, [f"{number:0240}" for number in range(2900)])


def filters_and_acls(stage: Stage) -> None:
    _create(stage, [_acl(f"topic-{number}", f"user-{number % 500}") for number in range(50_000)])
    stage.ask(InitProducerIdRequest(transactional_id=None), 4, users=["nobody"])
    stage.ask(DescribeAclsRequest(**_ANY_ACL), 3)
    stage.ask(DescribeAclsRequest(**_ANY_ACL | {"host_filter": "none"}), 3)


def deletions_and_acls(stage: Stage) -> None:
    for operation in (AclOperation.READ, AclOperation.WRITE):
        _create(stage, [_acl("t", "one", host=_host(n), operation=operation) for n in range(3000)])
    in_vain = DeleteAclsFilter(**_ANY_ACL | {"host_filter": "none"})
    stage.ask(DeleteAclsRequest(filters=[in_vain] * 2900), 3)
    later_half = DeleteAclsFilter(**_ANY_ACL | {"operation": AclOperation.WRITE})
    stage.ask(DeleteAclsRequest(filters=[later_half]), 3)


def _create_tokens(stage: Stage, count: int, renewer_count: int) -> None:
    renewers = [
        CreatableRenewers(principal_type="User", principal_name=str(number))
        for number in range(renewer_count)
    ]
    request = CreateDelegationTokenRequest(renewers=renewers, max_lifetime_ms=-1)
    with stage.node.log_in("nobody") as peer:  # Every user may create tokens.
        for _ in range(count // 50):
            for _ in range(50):
                peer.send(request, 2)
            assert not any(peer.receive().error_code for _ in range(50))


def tokens_and_renewers(stage: Stage) -> None:
    _create_tokens(stage, 150, 2900)
    stage.ask(DescribeDelegationTokenRequest(owners=None), 3)


def renewals_and_tokens(stage: Stage) -> None:
    _create_tokens(stage, 10_000, 0)
    stage.ask(RenewDelegationTokenRequest(hmac=bytes(64)), 2)


def users_and_credentials(stage: Stage) -> None:
    users = [f"user-{number}" for number in range(40_000)]
    credential: dict[str, Any] = {"mechanism": 1, "iterations": 4096, "salted_password": b"secret"}
    for some in chunks(users, 5000):
        upsertions = [ScramCredentialUpsertion(name=user, **credential) for user in some]
        stage.call(AlterUserScramCredentialsRequest(upsertions=upsertions), 0)
    stage.ask(DescribeUserScramCredentialsRequest(users=None), 0)
    stage.ask(DescribeUserScramCredentialsRequest(users=[UserName(name=u) for u in users]), 0)


def quotas_and_entities(stage: Stage) -> None:
    keys = ("producer_byte_rate", "consumer_byte_rate")
    entries = [
        alter_client_quotas.AlterClientQuotasRequestEntryData(
            entity=[alter_client_quotas.EntityData(entity_type="user", entity_name=f"user-{n}")],
            ops=[alter_client_quotas.OpData(key=key, value=1e6) for key in keys],
        )
        for n in range(25_000)
    ]
    for some in chunks(entries, 2500):
        stage.call(alter_client_quotas.AlterClientQuotasRequest(entries=some), 1)
    stage.ask(DescribeClientQuotasRequest(), 1)
