"""A group member that uses a Python client. go/main.go describes its arguments and events."""

import asyncio
import json
import queue
import ssl
import sys
import threading
import warnings
from collections.abc import Iterable
from typing import Any


def say(event: str, **details: object) -> None:
    sys.stdout.write(json.dumps({"event": event} | details) + "\n")
    sys.stdout.flush()


def say_owns(partitions: Iterable[Any]) -> None:
    say("owns", partitions=sorted(each.partition for each in partitions))


def say_record(partition: int, offset: int, value: bytes) -> None:
    say("record", partition=partition, offset=offset, value=value.decode())


class Commands:
    """Reads commands from standard input in a thread. The end of the input counts as `leave`."""

    def __init__(self) -> None:
        self._queue = queue.SimpleQueue[str]()
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self) -> None:
        for line in sys.stdin:
            self._queue.put(line.strip())
        self._queue.put("leave")

    def next(self) -> str | None:
        return None if self._queue.empty() else self._queue.get()


def ssl_context(given: dict[str, str]) -> ssl.SSLContext | None:
    if "ca" not in given:
        return None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(given["ca"])
    if "certificate" in given:
        context.load_cert_chain(given["certificate"])
    return context


def security(given: dict[str, str], tokens: object) -> dict[str, Any]:
    """Return the security options in the form that kafka-python and aiokafka expect."""
    if "security" not in given:
        return {}
    return {
        "security_protocol": given["security"],
        "ssl_context": ssl_context(given),
        "sasl_mechanism": given.get("mechanism"),
        "sasl_plain_username": given.get("user"),
        "sasl_plain_password": given.get("password"),
        "sasl_oauth_token_provider": tokens,
    }


def sdk_security(given: dict[str, str]) -> dict[str, Any]:
    options: dict[str, Any] = {"ssl": ssl_context(given)} if "ca" in given else {}
    if given.get("mechanism") == "OAUTHBEARER":
        options["sasl_token_provider"] = lambda: given["password"]
    elif "mechanism" in given:
        options["sasl_mechanism"] = given["mechanism"]
        options |= {"sasl_username": given["user"], "sasl_password": given["password"]}
    return options | {"security_protocol": given.get("security", "PLAINTEXT")}


def run_confluent(given: dict[str, str], commands: Commands) -> None:
    """Run a member with confluent-kafka (librdkafka)."""
    import confluent_kafka

    settings: dict[str, Any] = {
        "bootstrap.servers": given["bootstrap"],
        "client.id": given["client"],
        "group.id": given["group"],
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
    }
    if "protocol" in given:
        settings["group.protocol"] = given["protocol"]
    else:
        settings["session.timeout.ms"] = int(given["session_ms"])
        settings["heartbeat.interval.ms"] = int(given["heartbeat_ms"])
    if "isolation" in given:
        settings["isolation.level"] = given["isolation"]
    if "instance" in given:
        settings["group.instance.id"] = given["instance"]
    settings |= {key: value for key, value in given.items() if "." in key}  # librdkafka's own
    consumer = confluent_kafka.Consumer(settings)
    consumer.subscribe(
        [given["topic"]],
        on_assign=lambda _, more: say_owns({*consumer.assignment(), *more}),
        on_revoke=lambda _, fewer: say_owns({*consumer.assignment()} - {*fewer}),
    )
    while True:
        message = consumer.poll(0.05)
        if message is not None and message.error() is None:
            say_record(message.partition(), message.offset(), message.value())
        elif message is not None:
            say("error", message=str(message.error()))
        command = commands.next()
        if command == "commit":
            try:
                if any(each.offset >= 0 for each in consumer.position(consumer.assignment())):
                    consumer.commit(asynchronous=False)
                say("committed")
            except confluent_kafka.KafkaException as error:
                say("refused", message=str(error))
        elif command == "leave":
            consumer.close()
            return


def run_kafka_python(given: dict[str, str], commands: Commands) -> None:
    warnings.simplefilter("ignore")
    import kafka  # type: ignore[import-untyped]  # no type stubs

    # no stubs
    from kafka.net.sasl.oauth import AbstractTokenProvider  # type: ignore[import-untyped]

    class Tokens(AbstractTokenProvider):  # type: ignore[misc]  # untyped
        def token(self) -> str:
            return given["password"]

    class Listener(kafka.ConsumerRebalanceListener):  # type: ignore[misc]  # untyped
        def on_partitions_revoked(self, revoked: object) -> None:
            say_owns([])

        def on_partitions_assigned(self, assigned: object) -> None:
            say_owns(consumer.assignment())

    consumer = kafka.KafkaConsumer(
        bootstrap_servers=given["bootstrap"],
        client_id=given["client"],
        group_id=given["group"],
        group_instance_id=given.get("instance"),
        session_timeout_ms=int(given["session_ms"]),
        heartbeat_interval_ms=int(given["heartbeat_ms"]),
        auto_offset_reset="earliest",
        isolation_level=given.get("isolation", "read_uncommitted"),
        enable_auto_commit=False,
        **security(given, Tokens()),
    )
    consumer.subscribe([given["topic"]], listener=Listener())
    # A leader that learns of the partitions only after assigning would start another rebalance.
    consumer.partitions_for_topic(given["topic"])
    # kafka-python 3.0 discards a join that completes between two polls, and with it the assignment.
    # A poll therefore lasts until its join has ended. A long timeout would delay the commands.
    join = consumer._coordinator.ensure_active_group
    consumer._coordinator.ensure_active_group = lambda timeout_ms: join(60_000)
    while True:
        for records in consumer.poll(50).values():
            for record in records:
                say_record(record.partition, record.offset, record.value)
        command = commands.next()
        if command == "commit":
            try:
                consumer.commit()
                say("committed")
            except kafka.errors.KafkaError as error:
                say("refused", message=repr(error))
        elif command == "leave":
            consumer.close()
            return


async def run_aiokafka(given: dict[str, str], commands: Commands) -> None:
    import aiokafka  # type: ignore[import-untyped]  # no type stubs
    from aiokafka.abc import AbstractTokenProvider  # type: ignore[import-untyped]  # no stubs

    class Tokens(AbstractTokenProvider):  # type: ignore[misc]  # untyped
        async def token(self) -> str:
            return given["password"]

    class Listener(aiokafka.ConsumerRebalanceListener):  # type: ignore[misc]  # untyped
        def on_partitions_revoked(self, revoked: object) -> None:
            say_owns([])

        def on_partitions_assigned(self, assigned: Iterable[Any]) -> None:
            say_owns(assigned)

    consumer = aiokafka.AIOKafkaConsumer(
        bootstrap_servers=given["bootstrap"],
        client_id=given["client"],
        group_id=given["group"],
        group_instance_id=given.get("instance"),
        session_timeout_ms=int(given["session_ms"]),
        heartbeat_interval_ms=int(given["heartbeat_ms"]),
        auto_offset_reset="earliest",
        isolation_level=given.get("isolation", "read_uncommitted"),
        enable_auto_commit=False,
        **security(given, Tokens()),
    )
    consumer.subscribe([given["topic"]], listener=Listener())
    await consumer.start()
    while True:
        for records in (await consumer.getmany(timeout_ms=50)).values():
            for record in records:
                say_record(record.partition, record.offset, record.value)
        command = commands.next()
        if command == "commit":
            try:
                await consumer.commit()
                say("committed")
            except aiokafka.errors.KafkaError as error:
                say("refused", message=repr(error))
        elif command == "leave":
            await consumer.stop()
            return


async def run_sdk(given: dict[str, str], commands: Commands) -> None:
    """Run a member with minikafka's own SDK."""
    from minikafka_client import Consumer
    from minikafka_client.errors import ClientError

    async def owns(_: object) -> None:
        say_owns(consumer.assignment)

    async def gives_up(partitions: list[Any]) -> None:
        say_owns([each for each in consumer.assignment if each not in partitions])

    consumer = Consumer(
        given["bootstrap"],
        given["topic"],
        client_id=given["client"],
        group=given["group"],
        group_instance_id=given.get("instance"),
        session_timeout_ms=int(given["session_ms"]),
        heartbeat_interval_ms=int(given["heartbeat_ms"]),
        start="earliest",
        auto_commit_ms=None,
        on_assigned=owns,
        on_revoked=gives_up,
        **sdk_security(given),
    )
    async with consumer:
        while True:
            batch = await consumer.next_batch(timeout_ms=50)
            for record in () if batch is None else batch.records():
                say_record(record.partition, record.offset, record.value or b"")
            command = commands.next()
            if command == "commit":
                try:
                    await consumer.commit()
                    say("committed")
                except ClientError as error:
                    say("refused", message=repr(error))
            elif command == "leave":
                return


def main() -> None:
    given = dict(argument.split("=", 1) for argument in sys.argv[1:])
    commands = Commands()
    if given["library"] == "confluent-kafka":
        run_confluent(given, commands)
    elif given["library"] == "kafka-python":
        run_kafka_python(given, commands)
    elif given["library"] == "minikafka":
        asyncio.run(run_sdk(given, commands))
    else:
        asyncio.run(run_aiokafka(given, commands))
    say("left")


if __name__ == "__main__":
    main()
