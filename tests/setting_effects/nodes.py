"""The nodes that probes run on: simulated ones, or processes of minikafka or Apache Kafka.

Node 1 is a broker and the only controller. Node 2, where a probe needs it, is a broker. Without
`controller.quorum.voters` the quorum is dynamic, and node 2 is a controller too.
"""

import shutil
from contextlib import suppress
from functools import partial
from pathlib import Path
from string import Template

from harness.brokers.broker import free_port
from harness.brokers.cluster_node import Node
from harness.third_party import apache

from minikafka.sim.cluster.topologies import NodePlan
from minikafka.sim.node import LOG_DIR, PORT

PLANS = (NodePlan(1, "b1", True, True), NodePlan(2, "b2", True, False))
UNSET = "<unset>"
"""A setting with this value is left out of the node's properties file."""


class SimulatedNode:
    slack_s = 0
    """How much later than configured an event may happen."""
    start_s = 0
    """How long a node may take to start."""

    def __init__(self, node):
        self.simulated = node
        self.host, self.port = node.machine.name, PORT
        self.spawn, self.terminate = node.start, node.stop
        self.pause, self.resume = node.machine.pause, node.machine.resume
        self.is_down, self.configure = node.down.is_set, node.configure

    def expand(self, settings):
        return settings

    def kill(self):
        self.simulated.crash(power=False)

    def read(self, path):
        """Return the content of a file in the log directory, or no bytes if it does not exist."""
        found = self.simulated.disk.names.find(f"{LOG_DIR}/{path}")
        return b"" if found is None else bytes(found.data)

    def names(self, directory):
        return list(self.simulated.disk.names.find(f"{LOG_DIR}/{directory}").names)


class _Node(Node):
    def _settings(self, overrides):
        return {k: v for k, v in super()._settings(overrides).items() if v != UNSET}


class ProcessNode:
    slack_s = 2
    start_s = 25

    def __init__(self, directory, software, node_id):
        node = self._node = _Node(directory, software, node_id)
        node.jvm_flags = apache.TOOL_FLAGS  # These flags start the JVM fastest.
        self.home, self.host, self.port = directory, node.host, node.port
        self.controller_port, self.extra_port = node.controller_port, free_port()
        self.login_port = free_port()
        self._variables, self._settings = {}, {}
        self.spawn, self.kill = node.spawn, node.kill
        self.pause, self.resume = node.pause, node.resume

    def prepare(self, controller, cluster_id, settings):
        is_dynamic = settings.get("controller.quorum.voters") == UNSET
        roles, listeners = "broker", f"PLAINTEXT://{self._node.bootstrap}"
        if self is controller or is_dynamic:
            roles += ",controller"
            listeners += f",CONTROLLER://{self._node.controller_address}"
        self._variables = {
            "id": self._node.node_id,
            "home": self.home,
            "port": self.port,
            "extra_port": self.extra_port,
            "login_port": self.login_port,
            "roles": roles,
            "listeners": listeners,
            "first_controller": f"{controller.host}:{controller.controller_port}",
        }
        own = {
            "controller.quorum.voters": "1@$first_controller",
            "process.roles": roles,
            "listeners": listeners,
        }
        self.configure(own | settings)
        option = "--standalone" if self is controller else "--no-initial-controllers"
        options = [option] if is_dynamic else []
        self._format = partial(self._node.format_for, cluster_id, None, *options)
        self._format()

    def configure(self, settings):
        """Add settings to the properties file."""
        self._settings |= settings
        self._node.configure(self.expand(self._settings))

    def replace_disk(self):
        shutil.rmtree(self._node.log_dir)
        self._format()

    def expand(self, settings):
        """Replace `$port`, `$home` and the other variables of `prepare` in the values."""
        return {k: Template(v).safe_substitute(self._variables) for k, v in settings.items()}

    def connections_to(self, *ports):
        """Return the number of the process's TCP connections to these ports (Linux only)."""
        process = Path(f"/proc/{self._node.pid}")
        held = set()
        for descriptor in (process / "fd").iterdir():
            with suppress(FileNotFoundError):
                held.add(str(descriptor.readlink()))
        tables = (table.read_text().splitlines()[1:] for table in process.glob("net/tcp*"))
        rows = (line.split() for table in tables for line in table)
        remote_ports = {f"socket:[{row[9]}]": int(row[2][-4:], 16) for row in rows}
        return sum(remote_ports.get(each) in ports for each in held)

    def terminate(self):
        self._node.process.terminate()

    def is_down(self):
        return self._node.process is None or self._node.process.poll() is not None

    def read(self, path):
        with suppress(FileNotFoundError):
            return (self._node.log_dir / path).read_bytes()
        return b""

    def names(self, directory):
        return [path.name for path in (self._node.log_dir / directory).iterdir()]
