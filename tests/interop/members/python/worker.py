"""The share group worker of go/worker.go, written with confluent-kafka and with the SDK."""

import asyncio
import sys
import time

from member import Commands, say

POLL_MS = 50


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def choose_acknowledgement(value: bytes, count: int, since: int) -> str:
    job = value.decode()
    verdict = "reject" if job.endswith("9") else "accept"
    if job.endswith("7") and count == 1:
        verdict = "release"
    say("record", value=job, count=count, verdict=verdict, since=since)
    return verdict


def run_confluent(given: dict[str, str], commands: Commands) -> None:
    from confluent_kafka import AcknowledgeType, ShareConsumer

    settings = {
        "bootstrap.servers": given["bootstrap"],
        "client.id": given["client"],
        "group.id": given["group"],
        "share.acknowledgement.mode": "explicit",
    }
    since = 0
    with ShareConsumer(settings) as consumer:
        consumer.subscribe([given["topic"]])
        while commands.next() is None:
            began = now_ms()
            if not (records := list(consumer.poll(POLL_MS / 1000))):
                since = began
                continue
            for record in records:
                verdict = choose_acknowledgement(record.value(), record.delivery_count(), since)
                consumer.acknowledge(record, AcknowledgeType[verdict.upper()])
            results = consumer.commit_sync()
            taken = {
                topic_partition.partition
                for topic_partition, error in results.items()
                if error is None
            }
            if taken >= {record.partition() for record in records}:
                say("committed", at=now_ms())
            else:
                say("refused", message=str(results))


async def run_sdk(given: dict[str, str], commands: Commands) -> None:
    from minikafka_client import ClientError, ShareConsumer

    since = 0
    async with ShareConsumer(
        given["bootstrap"], given["topic"], group=given["group"], client_id=given["client"]
    ) as consumer:
        while commands.next() is None:
            began = now_ms()
            if not (records := await consumer.next_batch(POLL_MS)):
                since = began
                continue
            for record in records:
                getattr(
                    consumer, choose_acknowledgement(record.value, record.delivery_count, since)
                )(record)
            try:
                await consumer.commit()
                say("committed", at=now_ms())
            except ClientError as error:
                say("refused", message=repr(error))


def main() -> None:
    given = dict(argument.split("=", 1) for argument in sys.argv[1:])
    if given["library"] == "minikafka":
        asyncio.run(run_sdk(given, Commands()))
    else:
        run_confluent(given, Commands())
    say("left")


if __name__ == "__main__":
    main()
