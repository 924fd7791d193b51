"""A user's machine, which has a plain installation and a network of its own.

In that network namespace, the nodes and the commands can use their default ports.
"""

import os
import re
import secrets
import shutil
import signal
import subprocess
from contextlib import ExitStack, contextmanager, suppress

from harness.waiting import wait_until

TIMEOUT_S = 180
"""With the default settings, a group waits 45 seconds for a member that has crashed."""

_VOTERS = ",".join(f"{n}@127.0.0.1:{10091 + n}" for n in (1, 2, 3))
# `minikafka up` writes the replication settings into its nodes' files. The nodes of "by hand" get
# only what `minikafka-broker --help` asks for, so their controller has to choose.
COMMANDS = {
    "one node": ["minikafka-broker"],
    "up": ["minikafka up"],
    "by hand": [
        f"minikafka-broker --override node.id={n} --override log.dirs=cluster/broker-{n} "
        f"--override listeners=PLAINTEXT://127.0.0.1:{9091 + n} "
        f"--override controller.quorum.voters={_VOTERS}"
        for n in (1, 2, 3)
    ],
}


@contextmanager
def running(kind, installation, directory):
    """Yield a machine with a running cluster of a kind in `COMMANDS`."""
    namespace = f"mk{os.getpid()}-{secrets.token_hex(2)}"
    with ExitStack() as stack:
        subprocess.run(["ip", "netns", "add", namespace], check=True)
        stack.callback(subprocess.run, ["ip", "netns", "del", namespace], check=True)
        machine = Machine(kind, installation, directory, namespace)
        stack.callback(machine.kill_everything)
        machine.run("ip link set lo up")
        machine.start_nodes()
        yield machine


class Machine:
    def __init__(self, kind, installation, directory, namespace):
        self.node_ids = [1] if kind == "one node" else [1, 2, 3]
        self._kind, self._directory, self._namespace = kind, directory, namespace
        self._processes = []
        self._supervisor = None
        self._environment = {"PATH": f"{installation}/bin:{os.environ['PATH']}", "LANG": "C.UTF-8"}
        if kind != "one node":
            addresses = ",".join(map(address_of, self.node_ids))
            self._environment["MINIKAFKA_BOOTSTRAP_SERVER"] = addresses

    def spawn(self, script):
        """Start a shell script. Its pipes are unbuffered, so that `select` works on them."""
        process = subprocess.Popen(
            ["ip", "netns", "exec", self._namespace, "bash", "-eo", "pipefail", "-c", script],
            cwd=self._directory,
            env=self._environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
        )
        self._processes.append(process)
        return process

    def run(self, script, status=0):
        """Run a shell script, and return the lines of its output."""
        return finish(self.spawn(script), status)

    def listeners(self):
        """Return the id of the process that listens on each TCP or UDP address."""
        found = (re.search(r"(\S+:\d+) .*pid=(\d+)", line) for line in self.run("ss -Hlnptu"))
        return {each[1]: int(each[2]) for each in found if each}

    def start_nodes(self):
        """Start the nodes that are not running, and wait until the cluster is healthy."""
        if self._supervisor is not None:
            self._supervisor.send_signal(signal.SIGCONT)
        elif self._kind == "up":
            self._supervisor = self.spawn(f"exec {COMMANDS['up'][0]} >&2")
        else:
            for node_id, command in zip(self.node_ids, COMMANDS[self._kind], strict=True):
                if address_of(node_id) not in self.listeners():
                    self.spawn(f"exec {command} >&2")
        addresses = set(map(address_of, self.node_ids))
        wait_until(self.listeners, lambda found: addresses <= found.keys(), interval_s=0.2)
        self.run("until minikafka cluster health >&2; do sleep 1; done")

    def kill_nodes(self, *node_ids):
        """Send SIGKILL to nodes, which stay down until `start_nodes`."""
        if self._supervisor is not None:
            self._supervisor.send_signal(signal.SIGSTOP)  # It would restart them.
        listeners, addresses = self.listeners(), set(map(address_of, node_ids))
        for address in addresses:
            os.kill(listeners[address], signal.SIGKILL)
        wait_until(self.listeners, addresses.isdisjoint, interval_s=0.2)

    def lose_with_disk(self, node_id):
        self.kill_nodes(node_id)
        shutil.rmtree(self._directory / f"cluster/broker-{node_id}")

    def kill_everything(self):
        def kill():
            pids = subprocess.check_output(["ip", "netns", "pids", self._namespace]).split()
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
            return pids

        for process in self._processes:
            with process:
                process.kill()
        wait_until(kill, lambda pids: not pids)


def address_of(node_id):
    return f"127.0.0.1:{9091 + node_id}"


def finish(process, status=0):
    """Wait for a script to exit with `status`, and return the rest of its lines."""
    output, _ = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == status, (process.args[-1], output)
    return output.decode().splitlines()
