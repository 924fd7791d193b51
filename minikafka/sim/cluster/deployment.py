"""The host names, listeners and roles that an operator has given to the nodes of a cluster.

A change of these usually concerns the settings of all nodes, because each node lists the
controllers. The settings take effect when a node next starts.
"""

from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final

from minikafka.sim.cluster.topologies import (
    CONTROLLER_PORT,
    SASL_PORT,
    quorum_settings,
    sasl_plain_settings,
)
from minikafka.sim.node import PORT, BrokerNode

NODE_USER: Final = "node"
_SECURE_CONTROLLER: Final = "SECURE"
_SECURE_BROKER: Final = "REPLICATION"
PORTS: Final = {
    "PLAINTEXT": PORT,
    "CONTROLLER": CONTROLLER_PORT,
    _SECURE_CONTROLLER: SASL_PORT + 1,
    _SECURE_BROKER: SASL_PORT + 2,
}
"""The ports of the listeners that nodes use with each other."""


class Security(IntEnum):
    """The stages of the move to SASL listeners. Nodes in adjacent stages can work together."""

    PLAINTEXT = 0
    OFFERED = 1
    USED = 2
    REQUIRED = 3


_CONTROLLER_LISTENERS: Final = {
    Security.PLAINTEXT: ("CONTROLLER",),
    Security.OFFERED: ("CONTROLLER", _SECURE_CONTROLLER),
    Security.USED: (_SECURE_CONTROLLER, "CONTROLLER"),
    Security.REQUIRED: (_SECURE_CONTROLLER,),
}


@dataclass
class NodeDeployment:
    """The operator's choices for one node, apart from `BrokerNode.host`.

    Attributes:
        client_ports: The ports of the listeners for clients, by listener name.
        wrong_broker_host, wrong_controller_host: What the node advertises instead of its host.
        wrong_voter_hosts: The hosts that the node's settings name instead of those of controllers.
    """

    is_broker: bool
    is_controller: bool
    client_ports: dict[str, int]
    security: Security = Security.PLAINTEXT
    wrong_broker_host: str = ""
    wrong_controller_host: str = ""
    wrong_voter_hosts: dict[int, str] = field(default_factory=dict)


class Deployment:
    """Derives the nodes' settings from the `choices` for each node id."""

    def __init__(self, nodes: dict[int, BrokerNode], *, dynamic_voters: bool) -> None:
        self.choices = {
            node_id: NodeDeployment(
                node.settings.is_broker,
                node.settings.is_controller,
                {each.name: each.port for each in node.settings.broker_listeners()},
            )
            for node_id, node in nodes.items()
        }
        self._nodes = nodes
        self._dynamic_voters = dynamic_voters
        self._written = {node_id: self._settings_of(node_id) for node_id in nodes}

    def write_settings(self) -> None:
        """Configure the nodes whose settings a change concerns."""
        for node_id, node in self._nodes.items():
            if (settings := self._settings_of(node_id)) != self._written[node_id]:
                self._written[node_id] = settings
                node.configure(settings)

    def _settings_of(self, node_id: int) -> dict[str, str]:
        own = self.choices[node_id]
        roles = {"broker": own.is_broker, "controller": own.is_controller}
        return {
            "process.roles": ",".join(role for role, is_held in roles.items() if is_held),
            **self._quorum_settings(own),
            **_listener_settings(self._nodes[node_id], own),
            **_security_settings(),
        }

    def _quorum_settings(self, own: NodeDeployment) -> dict[str, str]:
        hosts = {
            node_id: node.host
            for node_id, node in self._nodes.items()
            if self.choices[node_id].is_controller
        }
        port = PORTS[_CONTROLLER_LISTENERS[own.security][0]]
        return quorum_settings(hosts | own.wrong_voter_hosts, port, is_dynamic=self._dynamic_voters)


def _listener_settings(node: BrokerNode, own: NodeDeployment) -> dict[str, str]:
    names = _CONTROLLER_LISTENERS[own.security]
    advertised: dict[str, tuple[str, int]] = {}
    if own.is_broker:
        host = own.wrong_broker_host or node.host
        advertised |= {name: (host, port) for name, port in own.client_ports.items()}
        if own.security >= Security.OFFERED:
            advertised[_SECURE_BROKER] = (host, PORTS[_SECURE_BROKER])
    if own.is_controller:
        host = own.wrong_controller_host or node.host
        advertised |= {name: (host, PORTS[name]) for name in names}
    return {
        "listeners": ",".join(
            f"{name}://{node.machine.name}:{port}" for name, (_, port) in advertised.items()
        ),
        "advertised.listeners": ",".join(
            f"{name}://{host}:{port}" for name, (host, port) in advertised.items()
        ),
        "controller.listener.names": ",".join(names if own.is_controller else names[:1]),
        "inter.broker.listener.name": (
            _SECURE_BROKER if own.security >= Security.USED else "PLAINTEXT"
        ),
    }


def _security_settings() -> dict[str, str]:
    """Give each SASL listener its own password, so that another listener's password is refused."""
    protocols = dict.fromkeys(("PLAINTEXT", "CONTROLLER"), "PLAINTEXT")
    protocols |= dict.fromkeys(("LOGIN", _SECURE_CONTROLLER, _SECURE_BROKER), "SASL_PLAINTEXT")
    settings = {
        "listener.security.protocol.map": ",".join(map(":".join, protocols.items())),
        "sasl.mechanism.controller.protocol": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
    }
    for name in (_SECURE_CONTROLLER, _SECURE_BROKER):
        settings |= sasl_plain_settings(name, (), own_login=(NODE_USER, name))
    return settings
