"""The doctor infers the principal of brokers that authenticate, and checks its ACLs."""

import pytest

from minikafka.doctor.judging.dead_letters import TOPIC_NAME, DeadLetterSetup, judge_dead_letters
from minikafka_client import Acl, AclOperation, AclResourceType, PermissionType

CONFIGS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "inter.broker.listener.name": "inside",
    "security.inter.broker.protocol": "PLAINTEXT",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,INSIDE:SASL_SSL",
}
CLUSTER_ACLS = [
    Acl(AclResourceType.CLUSTER, "kafka-cluster", "User:broker", AclOperation.CLUSTER_ACTION),
    Acl(AclResourceType.CLUSTER, "kafka-cluster", "User:monitor", AclOperation.DESCRIBE),
]
ALLOW = Acl(AclResourceType.TOPIC, "dlq.jobs", "User:broker", AclOperation.WRITE)
DENY = ALLOW._replace(permission=PermissionType.DENY)


@pytest.mark.parametrize(
    ("configs", "acls", "expected"),
    [
        ({}, [], ["problem"]),
        ({}, [ALLOW], []),
        ({}, [ALLOW._replace(principal="User:*", operation=AclOperation.ALL)], []),
        ({}, [ALLOW._replace(operation=AclOperation.READ)], ["problem"]),
        ({}, [ALLOW._replace(principal="User:monitor")], ["problem"]),
        ({}, [ALLOW, DENY], ["problem"]),
        ({}, [ALLOW._replace(host="127.0.0.0/8"), DENY._replace(host="127.0.0.9")], []),
        ({"allow.everyone.if.no.acl.found": "true"}, [], []),
        ({"super.users": "User:admin; User:broker"}, [DENY], []),
        ({"super.users": "User:admin"}, [], ["note"]),
    ],
)
def test_only_principals_that_brokers_may_have_are_reported(configs, acls, expected):
    setup = DeadLetterSetup(
        groups={"workers": {TOPIC_NAME: "dlq.jobs"}},
        topics={},
        missing=frozenset(),
        brokers={1: CONFIGS | configs},
        cluster_acls=CLUSTER_ACLS,
        topic_acls={"dlq.jobs": acls},
    )
    findings = list(judge_dead_letters(setup, {}))
    assert ["note" if each.is_note else "problem" for each in findings] == expected
    assert all("--allow-principal User:broker " in each.remedy for each in findings)
