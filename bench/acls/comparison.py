"""Compares two minikafka nodes that both authenticate clients. Only one node has an authorizer."""

import secrets
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness.brokers.cluster import RunningCluster

from bench.acls.bindings import LOAD_TEAM, all_acls, services
from bench.cluster.comparison import ClusterComparison
from bench.contestants import Contestant
from bench.everyday.secured import SecuredCluster
from bench.scenario import BaseScenario
from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType
from minikafka.protocol.messages.create_acls import CreateAclsRequest
from minikafka.protocol.messages.describe_acls import DescribeAclsRequest
from minikafka.server.settings.jaas_text import jaas_entry
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER

WITH_ACLS = "with ACLs"
CONTESTANTS = {WITH_ACLS: Contestant(), "no authorizer": Contestant()}
# The benchmark administers the node through the plaintext listener, where every client is
# ANONYMOUS. The loads do not use that listener.
_AUTHORIZER = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}


class AclComparison(ClusterComparison):
    """A comparison of a node that checks ACLs with a node that does not.

    Clients authenticate with SASL/PLAIN without TLS. That is the cheapest way to authenticate, so
    the cost of the authorizer is easier to see.
    """

    def _cluster(
        self, name: str, directory: Path, node_count: int, settings: dict[str, str]
    ) -> RunningCluster:
        assert node_count == 1, "the ACL comparison supports only single-node clusters"
        users, password = services(LOAD_TEAM), secrets.token_hex()
        entry = jaas_entry("PLAIN", {f"user_{user}": password for user in users})
        settings = settings | {
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.client.plain.sasl.jaas.config": entry,
            **(_AUTHORIZER if name == WITH_ACLS else {}),
        }
        software = self.contestants[name].software
        credentials = {"users": users, "password": password}
        return SecuredCluster(directory, settings, software, "SASL_PLAINTEXT", credentials)

    @contextmanager
    def _running(
        self, name: str, directory: Path, scenarios: Sequence[BaseScenario[RunningCluster]]
    ) -> Iterator[RunningCluster]:
        with super()._running(name, directory, scenarios) as cluster:
            if name == WITH_ACLS:
                acls = all_acls()
                results = cluster.ask(CreateAclsRequest(creations=acls), 3).results
                assert not any(each.error_code for each in results), results
                cluster.until("all ACLs to take effect", lambda: _acl_count(cluster) == len(acls))
            yield cluster


def _acl_count(cluster: RunningCluster) -> int:
    request = DescribeAclsRequest(
        resource_type_filter=ResourceType.ANY,
        resource_name_filter=None,
        pattern_type_filter=PatternType.ANY,
        principal_filter=None,
        host_filter=None,
        operation=AclOperation.ANY,
        permission_type=PermissionType.ANY,
    )
    return sum(len(each.acls) for each in cluster.ask(request, 3).resources)
