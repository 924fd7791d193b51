"""Runs a fuzzer against one broker, and checks the broker's resource usage, log and health."""

import gc
import time
from collections.abc import Iterator

from harness.brokers.broker import BrokerDied, RunningBroker
from harness.protocol.peer import Peer, Topic, batch_of, records_of
from harness.waiting import WaitTimedOut, wait_until

from long_runs.robustness import process
from long_runs.robustness.fuzzer import BadAnswerError, Fuzzer
from minikafka.protocol.errors import ErrorCode

STEPS = 10
# Memory is compared after this fraction of the run, during which the broker imports and compiles
# code.
WARM_AFTER = 0.2
RSS_GROWTH_KIB = 6 << 10
DESCRIPTOR_GROWTH = 8


class Trial:
    """Runs a fuzzer in steps. Afterwards, `faults` lists what the broker did wrong."""

    def __init__(self, broker: RunningBroker, seed: int, fuzzer: Fuzzer | None = None) -> None:
        self.broker = broker
        self.seed = seed
        self.fuzzer = fuzzer or Fuzzer(broker, seed)
        self.rss_kib: list[int] = []
        self.descriptors: list[int] = []
        self._failure: str | None = None

    def steps(self, count: int) -> Iterator[int]:
        """Send `count` requests in ten steps, and yield the number sent so far after each step."""
        step = max(count // STEPS, 1)
        for number in range(STEPS):
            try:
                self.fuzzer.renew_topics()
                self.fuzzer.run(step)
            except (BadAnswerError, OSError) as error:
                self._failure = f"{type(error).__name__}: {error}"
                return
            self._measure()
            yield (number + 1) * step

    def _measure(self) -> None:
        """Close the fuzzer's connections, delete its topics, and measure the broker's resource
        usage.
        """
        self.fuzzer.close()
        self.fuzzer.delete_topics()
        gc.collect()
        self.rss_kib.append(process.rss_kib(self.broker.pid))
        self.descriptors.append(process.descriptor_count(self.broker.pid))

    def usage(self) -> str:
        """Format the latest measurement."""
        return f"RSS {self.rss_kib[-1] / 1024:6.1f} MiB, {self.descriptors[-1]} descriptors"

    def report(self) -> str:
        """Format a summary of the outcomes and error codes."""
        outcomes = ", ".join(f"{n} {what}" for what, n in self.fuzzer.outcomes.most_common())
        codes = ", ".join(f"{code}: {n}" for code, n in sorted(self.fuzzer.errors.items()))
        return (
            f"{outcomes}\nerror codes in responses: {codes}\n{self._log_lines()} lines in the log"
        )

    def faults(self) -> list[str]:
        """Return all faults found. This also produces, fetches, kills and restarts the broker."""
        found = [self._failure] if self._failure else []
        assert self.broker.process is not None
        if self.broker.process.poll() is not None:
            return [*found, f"exit code {self.broker.process.poll()}: {self.broker.output_tail()}"]
        found += self._usage_faults()
        found += self._log_faults()
        try:
            serve_normally(self.broker)
            # The broker must also be able to load what the fuzzer has left in the metadata and the
            # logs.
            self.broker.kill()
            self.broker.start()
            serve_normally(self.broker)
        except (AssertionError, OSError, BrokerDied) as error:
            found.append(f"a normal client is not served: {type(error).__name__}: {error}")
        return found

    def _usage_faults(self) -> Iterator[str]:
        warm = int(len(self.rss_kib) * WARM_AFTER)
        if len(self.rss_kib) > warm:
            growth = self.rss_kib[-1] - self.rss_kib[warm]
            if growth > RSS_GROWTH_KIB:
                yield f"resident memory grew by {growth} KiB: {self.rss_kib}"
            limit = self.descriptors[warm] + DESCRIPTOR_GROWTH
            try:
                # The broker closes the files of deleted topics after it has responded.
                wait_until(lambda: self._descriptors_without_topics() <= limit, interval_s=0.5)
            except WaitTimedOut:
                targets = process.descriptor_targets(self.broker.pid)
                yield f"the number of open descriptors grew: {self.descriptors}, to {targets}"

    def _descriptors_without_topics(self) -> int:
        # A request that was still waiting may have created a topic since the last deletion.
        self.fuzzer.delete_topics()
        return process.descriptor_count(self.broker.pid)

    def _log_lines(self) -> int:
        return self.broker.output_file.read_bytes().count(b"\n")

    def _log_faults(self) -> Iterator[str]:
        text = self.broker.output_file.read_text(errors="replace")
        count = text.count("Traceback (most recent call last)")
        if count:
            at = text.index("Traceback (most recent call last)")
            yield f"{count} tracebacks in the log, the first: {text[max(at - 300, 0) : at + 3000]}"
        # The broker may log one line per closed connection, and a few lines per topic.
        outcomes = self.fuzzer.outcomes
        bad = outcomes["closed"] + outcomes["bad prefix"] + outcomes["waits"]
        lines = self._log_lines()
        if lines > bad * 1.1 + 200:
            yield f"{lines} lines in the log for {bad} bad requests"


def serve_normally(broker: RunningBroker) -> None:
    """Create a topic, write to it and read it back. Raises AssertionError on failure."""
    with Peer(broker.host, broker.port) as peer:
        name = f"normal-{time.monotonic_ns()}"
        topic = Topic.create(peer, name, 1, {"max.message.bytes": "1000000"})
        values = [b"%d" % n for n in range(100)]
        for value in values:
            answer = topic.produce(batch_of(value))
            assert answer.error_code == ErrorCode.NONE, answer
        read = [record.value for record in records_of(topic.fetch(0).records)]
        assert read == values
