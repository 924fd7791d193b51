"""Defines the layouts of simulated clusters, and creates their nodes.

Each node gets its settings and a directory that is formatted as by `minikafka storage format`.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.protocol.ids import uuid_text
from minikafka.runtime.entropy import random_uuid
from minikafka.server.controller_core.activation import bootstrap_feature_records
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.node.formatting.directories import FirstMetadata, format_directory
from minikafka.server.raft_core.voters import Voter, VoterSet
from minikafka.server.raft_runtime.storage import DYNAMIC_KRAFT_VERSION
from minikafka.server.settings.keys.replication import RACK_AWARE
from minikafka.sim.loop import SimLoop
from minikafka.sim.node import LOG_DIR, PORT, BrokerNode

CONTROLLER_PORT: Final = PORT + 1
SASL_PORT: Final = PORT + 2
_CONTROLLER_IDS_FROM: Final = 11


class NodePlan(NamedTuple):
    """The id, machine name and roles of a node."""

    node_id: int
    machine: str
    is_broker: bool
    is_controller: bool

    @property
    def roles(self) -> str:
        """The value of `process.roles` for this node."""
        named = (("broker", self.is_broker), ("controller", self.is_controller))
        return ",".join(role for role, is_held in named if is_held)


def _combined(count: int) -> tuple[NodePlan, ...]:
    return tuple(NodePlan(number, f"b{number}", True, True) for number in range(1, count + 1))


def _separate_roles(controllers: int, brokers: int) -> tuple[NodePlan, ...]:
    return (
        *(
            NodePlan(_CONTROLLER_IDS_FROM + number, f"c{number + 1}", False, True)
            for number in range(controllers)
        ),
        *(NodePlan(number, f"b{number}", True, False) for number in range(1, brokers + 1)),
    )


TOPOLOGIES: Final[dict[str, tuple[NodePlan, ...]]] = {
    "3": _combined(3),
    "3+3": _separate_roles(3, 3),
    "1+3": _separate_roles(1, 3),
    "5": _combined(5),
    "4": _combined(4),
    "1": _combined(1),
}
"""The cluster layouts that `--nodes` selects. For example, "3" is three nodes that are each both
broker and controller, and "1+3" is one controller and three brokers.
"""


def make_nodes(
    loop: SimLoop,
    plans: tuple[NodePlan, ...],
    settings: dict[str, str],
    *,
    dynamic_voters: bool,
    racks: bool = False,
    users: Sequence[str] = (),
) -> list[BrokerNode]:
    """Create and format the nodes of a cluster without starting them.

    `users` can authenticate with SASL/PLAIN on the brokers' `SASL_PORT`. Each user's password is
    the user name.
    """
    if racks:
        settings = {**settings, "replica.selector.class": RACK_AWARE}
    random = loop.stream("format")
    cluster_id = uuid_text(random_uuid(random))
    directory_ids = [random_uuid(random) for _ in plans]
    hosts = {plan.node_id: plan.machine for plan in plans if plan.is_controller}
    voters = VoterSet(
        [
            Voter(
                plan.node_id,
                directory_id,
                [("CONTROLLER", plan.machine, CONTROLLER_PORT)],
                (0, DYNAMIC_KRAFT_VERSION),
            )
            for plan, directory_id in zip(plans, directory_ids, strict=True)
            if plan.is_controller
        ]
    )
    quorum = quorum_settings(hosts, CONTROLLER_PORT, is_dynamic=dynamic_voters)
    nodes = []
    for plan, directory_id in zip(plans, directory_ids, strict=True):
        first = None
        if plan.is_controller:
            records = bootstrap_feature_records()
            first = FirstMetadata(records, voters if dynamic_voters else None, 0)
        own = {**settings, **quorum, **_identity(plan)}
        if racks and plan.is_broker:
            own["broker.rack"] = rack_of(plan.node_id)
        if users and plan.is_broker:
            own["listeners"] += f",LOGIN://{plan.machine}:{SASL_PORT}"
            own |= sasl_plain_settings("LOGIN", users)
            own["listener.security.protocol.map"] = (
                "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT"
            )
        node = BrokerNode(loop, plan.machine, own, cluster_id=cluster_id)
        mount = node.disk.mount()
        meta = MetaProperties(plan.node_id, cluster_id, directory_id)
        format_directory(mount, LOG_DIR, meta, first)
        mount.fsync_dir_now(LOG_DIR)
        if LOG_DIR not in node.log_dirs:
            mount.fsync_dir_now("/")
        nodes.append(node)
    return nodes


def quorum_settings(hosts: Mapping[int, str], port: int, *, is_dynamic: bool) -> dict[str, str]:
    """Return the settings with which a node finds the controllers, given their hosts by node id."""
    servers = ",".join(f"{host}:{port}" for host in hosts.values())
    voters = ",".join(f"{node_id}@{host}:{port}" for node_id, host in hosts.items())
    settings = {"controller.quorum.bootstrap.servers": servers}
    return settings if is_dynamic else settings | {"controller.quorum.voters": voters}


def format_data_directory(node: BrokerNode, node_id: int, path: str) -> None:
    """Format a log directory without a metadata log, as an operator does with a new disk."""
    assert node.cluster_id is not None, "the node must belong to a cluster"
    mount, directory_id = node.disk.mount(), random_uuid(node.machine.seeds)
    format_directory(mount, path, MetaProperties(node_id, node.cluster_id, directory_id))
    mount.fsync_dir_now("/")


def sasl_plain_settings(
    listener: str, users: Sequence[str], own_login: tuple[str, str] | None = None
) -> dict[str, str]:
    """Return the settings that enable SASL/PLAIN on a listener, with user names as passwords.

    `own_login` is the user name and password with which the nodes authenticate to each other.
    """
    prefix = f"listener.name.{listener.lower()}"
    passwords = " ".join(f'user_{user}="{user}"' for user in users)
    if own_login is not None:
        passwords += ' username="{0}" password="{1}" user_{0}="{1}"'.format(*own_login)
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    return {
        f"{prefix}.sasl.enabled.mechanisms": "PLAIN",
        f"{prefix}.plain.sasl.jaas.config": f"{module} required {passwords};",
    }


def rack_of(number: int) -> str:
    """Map a number to one of three rack names."""
    return f"rack-{number % 3}"


def _identity(plan: NodePlan) -> dict[str, str]:
    listeners = []
    if plan.is_broker:
        listeners.append(f"PLAINTEXT://{plan.machine}:{PORT}")
    if plan.is_controller:
        listeners.append(f"CONTROLLER://{plan.machine}:{CONTROLLER_PORT}")
    return {
        "node.id": str(plan.node_id),
        "process.roles": plan.roles,
        "controller.listener.names": "CONTROLLER",
        "listeners": ",".join(listeners),
    }
