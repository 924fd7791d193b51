"""One application for each client: a producer and a consumer group on a topic of their own."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.brokers.cluster_client import CLUSTER_TIMEOUT_S
from harness.third_party import copiers
from harness.third_party.default_clients import DefaultConsumer, DefaultProducer
from harness.waiting import wait_until

PARTITION_COUNT = 3
CALM_INTERVAL_S = 0.4
BUSY_INTERVAL_S = 0.02

SERVICE = "minikafka-service"
KAFKA_GO_WITH_ACKS = "kafka-go-with-acks"
CLIENTS = (*copiers.advice(), SERVICE, KAFKA_GO_WITH_ACKS)
"""The manual's libraries, the SDK's `run`, and the only client here that has a setting."""


class Application:
    """The processes of one client, including those that have ended."""

    def __init__(self, client: str, bootstrap: str, installation: Path, cleanup: ExitStack) -> None:
        self.client = client
        self.topic = self.group = topic_of(client)
        self.producers: list[DefaultProducer] = []
        self.consumers: list[DefaultConsumer] = []
        self.exits: list[str] = []
        """The status of each consumer that has ended by itself, or has failed to stop."""
        self._stopped: list[DefaultConsumer] = []
        self._installation, self._cleanup = installation, cleanup
        self._arguments = {"bootstrap": bootstrap, "topic": self.topic, "client": self.topic}

    @property
    def producer(self) -> DefaultProducer:
        return self.producers[-1]

    @property
    def consumer(self) -> DefaultConsumer:
        return self.consumers[-1]

    def start_producer(self) -> None:
        arguments = self._arguments | {"library": self.client}
        if self.client == SERVICE:
            arguments["library"] = "minikafka"
        elif self.client == KAFKA_GO_WITH_ACKS:
            arguments |= {"library": "kafka-go", "producer": copiers.advice()["kafka-go"].producer}
        first = self.producer.next_number if self.producers else 0
        started = DefaultProducer(self._installation, first, CALM_INTERVAL_S, **arguments)
        self.producers.append(self._cleanup.enter_context(started))

    def start_consumer(self) -> None:
        library = "kafka-go" if self.client == KAFKA_GO_WITH_ACKS else self.client
        arguments = self._arguments | {"library": library, "group": self.group}
        started = DefaultConsumer(self._installation, **arguments)
        self.consumers.append(self._cleanup.enter_context(started))

    def supervise(self) -> None:
        """Replace a consumer that has exited by itself, as systemd or Kubernetes would."""
        if self.consumer not in self._stopped and self.consumer.process.poll() is not None:
            self.collect(self.consumer, is_expected=False)
            self.start_consumer()

    def terminate(self, consumer: DefaultConsumer) -> None:
        self._stopped.append(consumer)
        consumer.process.terminate()

    def collect(self, consumer: DefaultConsumer, *, is_expected: bool) -> None:
        """Read the rest of an ended consumer's output, and note an exit that was not orderly."""
        consumer.kill()
        if (status := consumer.process.returncode) or not is_expected:
            self.exits.append(" ".join([f"status {status}", *consumer.errors[-1:]]))

    def diagnostics(self) -> str:
        return f"{self.producer.diagnostics()}\n{self.consumer.diagnostics()}, exits {self.exits}"


def topic_of(client: str) -> str:
    return client.removeprefix("@").replace("/", "-")


class Load:
    """The applications of all clients. Each step takes them all along, so that they overlap."""

    def __init__(self, bootstrap: str, installation: Path, cleanup: ExitStack) -> None:
        self.applications = [
            Application(each, bootstrap, installation, cleanup) for each in CLIENTS
        ]
        for each in self.applications:
            each.start_producer()
            each.start_consumer()

    @contextmanager
    def busy(self) -> Iterator[None]:
        """Send more often, because a change of leader can harm only the records in flight."""
        for each in self.applications:
            each.producer.interval_s = BUSY_INTERVAL_S
        yield
        for each in self.applications:
            each.producer.interval_s = CALM_INTERVAL_S

    def wait_for(self, what: str, condition: Callable[[Application], object]) -> None:
        """Wait until the condition has held for each application. No producer may exit."""
        waiting = list(self.applications)

        def has_held() -> bool:
            for each in self.applications:
                each.supervise()
                each.producer.assert_alive()
            waiting[:] = [each for each in waiting if not condition(each)]
            return not waiting

        def describe() -> str:
            return "\n".join([what, *(each.diagnostics() for each in waiting)])

        wait_until(has_held, what=describe, timeout_s=CLUSTER_TIMEOUT_S, interval_s=0.1)

    def wait_for_progress(self, partition_count: int = PARTITION_COUNT) -> None:
        """Wait until each newest consumer has received new records from so many partitions."""
        marks = {each: each.producer.next_number for each in self.applications}

        def has_progress(each: Application) -> bool:
            latest = list(each.consumer.latest.values())
            return sum(number >= marks[each] for number in latest) >= partition_count

        self.wait_for(f"new records from {partition_count} partitions", has_progress)

    def wait_for_results(self) -> None:
        """Wait until each record that was sent so far is delivered or has failed."""
        pending = {each: each.producer.pending for each in self.applications}
        self.wait_for("the results", lambda each: pending[each].isdisjoint(each.producer.pending))

    def restart_producers(self) -> None:
        for each in self.applications:
            each.producer.stop_sending()
        self.wait_for_results()
        for each in self.applications:
            each.producer.kill()
            each.start_producer()

    def stop_consumers(self, consumers: dict[Application, DefaultConsumer]) -> None:
        """Send SIGTERM to the consumers, and wait until they have exited."""
        for application, consumer in consumers.items():
            application.terminate(consumer)
        self.wait_for(
            "the consumers to exit",
            lambda each: each not in consumers or consumers[each].process.poll() is not None,
        )
        for application, consumer in consumers.items():
            application.collect(consumer, is_expected=True)

    def restart_consumers(self, applications: Iterable[Application]) -> None:
        """Stop the consumers, and then start their successors, as `systemctl restart` does."""
        consumers = {each: each.consumer for each in applications}
        self.stop_consumers(consumers)
        for each in consumers:
            each.start_consumer()

    def replace_consumers(self) -> None:
        """Stop each consumer once its successor has partitions, as a rolling deployment does."""
        consumers = {each: each.consumer for each in self.applications}
        for each in consumers:
            each.start_consumer()
        self.wait_for_progress(partition_count=1)
        self.stop_consumers(consumers)
