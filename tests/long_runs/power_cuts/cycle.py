"""One cycle: a new cluster loses power at its first start, and then several times under load."""

import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from random import Random

from confluent_kafka import KafkaException
from harness.brokers.broker import BrokerDied

from long_runs.power_cuts import checks, moments, topics, workload
from long_runs.power_cuts.disks import FILE_SYSTEMS
from long_runs.power_cuts.drives import Drives
from long_runs.power_cuts.ledger import Ledger
from long_runs.power_cuts.observation import Fault, Observer, false_alarms, findings_of_doctor
from long_runs.power_cuts.rack import Layout, PoweredNode, Rack

ROUND_COUNT = 5
_NUMBERS_PER_ROUND = 10_000_000


def layout_of(seed: int) -> Layout:
    """Choose a cycle's layout. Any six consecutive seeds try each file system at both sizes."""
    random = Random(f"layout {seed}")
    return Layout(
        file_system=FILE_SYSTEMS[seed % 3],
        node_count=(1, 3)[seed % 2],
        disk_count=random.choice((1, 1, 2)),
        has_metadata_directory=random.random() < 0.5,
        has_dynamic_quorum=random.random() < 0.3,
    )


class Cycle:
    """The seed decides every choice, but the timing is real, so no cycle repeats exactly."""

    def __init__(
        self, seed: int, directory: Path, drives: Drives, checkout: Path, settings: dict[str, str]
    ) -> None:
        self.cuts: list[str] = []
        """The moment that each cut has hit."""
        self.ledger = Ledger()
        self._seed = seed
        self._directory = directory
        self._settings = settings
        self._rack = Rack(directory, drives, layout_of(seed), checkout)
        self._events = directory / "ledger"
        self._events.touch()

    def run(self, deadline: float) -> list[str]:
        """Run the cycle, or as many rounds as begin before the deadline. Return the faults."""
        with self._rack.installed(self._settings):
            try:
                self._first_start(Random(f"first start {self._seed}"))
                for number in range(1, ROUND_COUNT + 1):
                    self._round(number, Random(f"round {number} {self._seed}"))
                    if time.monotonic() > deadline:
                        break
                # A finding that needs an operator stays, so one examination covers all cuts.
                return [each for node in self._rack.powered for each in findings_of_doctor(node)]
            except Fault as fault:
                return list(fault.args)
            except (BrokerDied, KafkaException, AssertionError, TimeoutError) as error:
                return [f"{type(error).__name__}: {error}"]

    def _first_start(self, random: Random) -> None:
        rack = self._rack
        self._recover(
            rack.powered, moments.start(rack, rack.powered, random, "first start"), random
        )
        counts = Counter(partition.topic for partition in topics.PARTITIONS)
        for name, configs in topics.CONFIGS.items():
            drawn = {"preallocate": random.choice(("true", "false"))}
            if len(rack.nodes) == 1:  # A replica that is away for longer would miss tombstones.
                drawn["delete.retention.ms"] = "500"
            rack.create_topic(name, counts[name], replicas=-1, configs=drawn | configs)

    def _round(self, number: int, random: Random) -> None:
        rack = self._rack
        # Only a cut of all nodes puts flushing to the test, so most cuts are of that kind.
        victims = random.sample(rack.powered, min(len(rack.nodes), random.choice((1, 2, 3, 3, 3))))
        moment = random.choice([*moments.MOMENTS, *[moments.MOVE] * (rack.layout.disk_count > 1)])
        load_s, silence_s = random.uniform(0, 1.5), random.choice((0.1, 0.1, 1))
        clients_survive = random.random() < 0.5
        job = workload.Job(
            {node.bootstrap: list(map(str, node.log_dirs)) for node in rack.powered},
            str(self._events),
            number * _NUMBERS_PER_ROUND,
            random.random(),
        )
        with workload.running(job, self._directory / "workload.log") as process:
            self._wait_for("stored", "committed", "changed")
            time.sleep(load_s)
            hit = moment(rack, victims, Random(random.random()))
            time.sleep(silence_s)  # The clients note the responses that were on their way.
            assert process.poll() is None, "the workload has failed; see workload.log"
            if not clients_survive:
                process.kill()
            self._recover(victims, hit, random)
            if clients_survive:  # They retry the requests that the cut has interrupted.
                self._wait_for("stored")
        self._check(job.first_number + _NUMBERS_PER_ROUND - 1, random)

    def _wait_for(self, *events: str) -> None:
        """Wait until the workload notes each of the events again."""
        start = self._events.stat().st_size

        def has_noted_all() -> bool:
            text = self._events.read_text()[start:]
            return all(f'["{event}"' in text for event in events)

        self._rack.until(f"the workload to note {events}", has_noted_all)

    def _recover(self, victims: Sequence[PoweredNode], moment: str, random: Random) -> None:
        """Start the victims after a cut, and sometimes cut their power again meanwhile."""
        self._reboot(victims, moment, random)
        while random.random() < 0.3:
            moment = moments.start(self._rack, victims, random, "recovery")
            self._reboot(victims, moment, random)
        self._rack.spawn()
        self._rack.wait_unfenced()

    def _reboot(self, victims: Sequence[PoweredNode], moment: str, random: Random) -> None:
        self.cuts.append(moment)
        self._rack.reboot(victims, random, f"cut-{len(self.cuts)}")

    def _check(self, transaction: int, random: Random) -> None:
        rack = self._rack
        internal = ("__consumer_offsets", "__transaction_state")
        rack.wait_in_sync(*topics.CONFIGS, *internal, count=len(rack.nodes))
        observer = Observer(rack)
        shop = workload.Shop(rack.bootstrap, self._events)
        observer.require_no_open_transaction()
        # If the coordinator has forgotten something, the next commit goes wrong.
        shop.transact(transaction, commits=True)
        observer.require_no_open_transaction()
        self.ledger.read(self._events)
        seen = observer.observe(random)
        faults = list(checks.find_faults(self.ledger, seen))
        faults += [each for node in rack.powered for each in false_alarms(node)]
        if faults:
            raise Fault(*faults)
        checks.settle(self.ledger, seen)
