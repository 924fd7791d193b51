"""The SDK and the commands work at offsets that do not fit into a 32-bit machine's word.

The SDK gets the `sys.maxsize` of such a machine. `make processors` runs this on a real one.
"""

import json
import subprocess
import sys
from collections.abc import Callable, Iterator

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import batch_of
from harness.waiting import TIMEOUT_S

from minikafka.cli.main import main

BASE_OFFSETS = (0, 2**31 - 2, 2**40)
OFFSETS = [base + delta for base in BASE_OFFSETS for delta in range(4)]
END = OFFSETS[-1] + 1
_READER = """
import sys
sys.maxsize = 2**31 - 1
from itertools import islice
from minikafka_client.blocking import Consumer
with Consumer(sys.argv[1], "old", start="earliest", until="end") as consumer:
    print([record.offset for record in consumer])
with Consumer(sys.argv[1], "old", group="readers", start="earliest") as consumer:
    print([record.offset for record in islice(consumer, 12)])
"""


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    """Serve a compacted topic in which even the distance between two records exceeds 32 bits."""
    with RunningBroker(tmp_path_factory.mktemp("node"), {"log.cleaner.enable": "false"}) as node:
        with node.connect() as wire:
            wire.create_topic("old", 1, {"cleanup.policy": "compact"})
        node.kill()
        for base in BASE_OFFSETS:
            batch = batch_of(*[b"value"] * 4, base_offset=base, leader_epoch=0)
            (node.log_dir / f"old-0/{base:020d}.log").write_bytes(batch)
        # Without this, recovery would take the gaps for the effect of a power failure.
        checkpoint = node.log_dir / "recovery-point-offset-checkpoint"
        checkpoint.write_bytes(b"0\n1\nold 0 %d\n" % END)
        node.start()
        with node.connect() as wire:
            assert wire.end_offset("old") == END
        yield node


def test_consumers_read_every_record(broker: RunningBroker) -> None:
    command = [sys.executable, "-c", _READER, broker.bootstrap]
    lines = subprocess.check_output(command, timeout=TIMEOUT_S).splitlines()
    assert list(map(json.loads, lines)) == [OFFSETS, OFFSETS]


@pytest.fixture
def run(broker: RunningBroker, capfd: pytest.CaptureFixture[str]) -> Callable[[str], str]:
    """Return a function that runs a `minikafka` command and returns its output."""

    def run_command(words: str) -> str:
        assert main([*words.split(), "-b", broker.bootstrap]) == 0
        return capfd.readouterr().out

    return run_command


@pytest.mark.parametrize(("start", "first"), [("beginning", 0), (2**31, 6), (-5, 7), (-(2**64), 0)])
def test_consume_starts_anywhere(run: Callable[[str], str], start: object, first: int) -> None:
    output = run(f"consume old -e -o {start} -f %o,")
    assert output == "".join(f"{offset}," for offset in OFFSETS[first:])


def test_commands_show_and_set_offsets(run: Callable[[str], str]) -> None:
    assert str(END) in run("topics offsets old --json")
    run(f"groups reset-offsets idle --topic=old --to-offset={2**32} --execute")
    assert str(END - 2**32) in run("groups describe idle --json")
