"""Compares read/write, mmap and sendfile with a warm and a cold page cache, and measures TLS."""

from collections.abc import AsyncIterator, Iterator
from itertools import product
from typing import Final

from minikafka.experiments.answer import MOVES, Answer, Bars, Chart, Claim, PathDiagram
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.file_transfer import CAN_EVICT, METHODS, file_transfer
from minikafka.experiments.lab.loads import (
    BROKER_CPU,
    THROUGHPUT,
    consume_bulk,
    produce_bulk,
)
from minikafka.experiments.lab.payloads import random_values
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.lab.tls import CAN_MAKE_KEYS, open_tls_target
from minikafka.experiments.table import Row, Table, ratio

_CHUNKS_KIB: Final = (4, 64, 1_024)


@measurement(
    Environment.THIS_MACHINE,
    {
        "cache": "page cache",
        "chunk": "KiB per response",
        "method": "method",
        **THROUGHPUT,
        "client_cpu": "sender CPU (s/GB)",
        "from_disk": "read from disk (%)",
    },
    noisy=True,
)
def system_calls(options: Options) -> Iterator[Row]:
    """This measurement compares the speed and CPU cost of read and write, mmap and sendfile.

    A process sends a file to another process over a loopback socket, without a broker. The file is
    split into responses that each have a small header. For a cold cache, the file is first evicted
    from the page cache. The disk or a hypervisor may still have the file in its own cache.
    """
    cases = [("warm", chunk) for chunk in _CHUNKS_KIB] + [("cold", 1_024)] * CAN_EVICT
    with file_transfer(64 * options.scale) as transfer:
        for (cache, chunk), method in product(cases, METHODS):
            figures = transfer.send(method, chunk << 10, cold=cache == "cold")
            yield {"cache": cache, "chunk": chunk, "method": method, **figures}


@measurement(
    Environment.THIS_MACHINE,
    {"chunk": "KiB per response", "path": "method", **THROUGHPUT, **BROKER_CPU},
    noisy=True,
)
async def broker(options: Options) -> AsyncIterator[Row]:
    """This measurement compares a broker's fetch performance with and without sendfile.

    The SDK reads a log from a broker that has the log in its page cache. The setting
    `minikafka.send.path` selects whether the broker uses read and write or sendfile. With TLS, the
    broker has to read, encrypt and write the data.
    """
    values = random_values(100, 15_000)
    targets = {
        path: open_target(Options(), settings={"minikafka.send.path": path})
        for path in ("write", "sendfile")
    }
    if CAN_MAKE_KEYS:
        targets["TLS"] = open_tls_target()
    for path, opening in targets.items():
        async with opening as target, target.topic() as topic:
            log = await produce_bulk(target, topic, values, 100 * options.scale)
            await consume_bulk(target, topic, len(values))
            for chunk in _CHUNKS_KIB[1:]:
                figures = await consume_bulk(
                    target, topic, log["record_count"], partition_max_bytes=chunk << 10
                )
                yield {"chunk": chunk, "path": path, **figures}


def _copies() -> PathDiagram:
    """Return the moves of a file's bytes on their way to the network, for each method."""
    copying, mapping, sending = METHODS
    cache, buffer, socket = "page cache", "broker's buffer", "socket buffer"
    in_memory = {
        copying: [(cache, buffer, "CPU copy"), (buffer, socket, "CPU copy")],
        mapping: [(cache, socket, "CPU copy")],
        sending: [(cache, socket, "reference,\nno copy")],
    }
    rows = [
        dict(zip(MOVES, (method, *move), strict=True))
        for method, moves in in_memory.items()
        for move in (("disk", cache, "DMA"), *moves, (socket, "network card", "DMA"))
    ]
    return PathDiagram("The two CPU copies that sendfile saves", Table(MOVES, rows))


def _charts(calls: Table) -> list[Chart]:
    return [
        Bars(
            "CPU cost of sending from the page cache",
            calls.where(cache="warm"),
            "chunk",
            "client_cpu",
            "method",
        ),
        _copies(),
        Bars(
            "Throughput with a warm and a cold cache, 1 MiB per response",
            calls.where(chunk=1_024),
            "cache",
            "mb_s",
            "method",
        ),
    ]


def _claims(calls: Table, broker: Table) -> list[Claim]:
    copied, _, direct = (calls.row("warm", 1_024, method) for method in METHODS)
    small_copied, _, small_direct = (calls.row("warm", 4, method) for method in METHODS)
    _, _, cold_direct = (calls.row("cold", 1_024, method) for method in METHODS)
    writing, sending, encrypting = (
        broker.row(1_024, path).broker_cpu for path in ("write", "sendfile", "TLS")
    )
    return [
        Claim(
            "For 1 MiB responses, sendfile uses less CPU than read and write. It used {} "
            "times as much",
            ratio(direct.client_cpu, copied.client_cpu),
            at_most=0.8,
        ),
        Claim(
            "For 4 KiB responses, sendfile saves little or no CPU. It used {} times as much "
            "CPU as read and write",
            ratio(small_direct.client_cpu, small_copied.client_cpu),
            at_least=0.8,
        ),
        Claim(
            "With a cold cache, the file is read from disk. In this run, {}% of the file came "
            "from disk",
            cold_direct.from_disk,
            at_least=90,
        ),
        Claim(
            "Sending from a cold cache is slower than sending from a warm cache. With "
            "sendfile, the throughput was {} times as high",
            ratio(cold_direct.mb_s, direct.mb_s),
            at_most=1,
        ),
        Claim(
            "For 1 MiB fetches, the broker uses less CPU with sendfile than with read and "
            "write. It used {} times as much",
            ratio(sending, writing),
            at_most=1,
        ),
        Claim(
            "The broker uses more CPU with TLS than with unencrypted read and write. It used "
            "{} times as much",
            ratio(encrypting, writing),
            at_least=1,
        ),
    ]


def explain(calls: Table, broker: Table) -> Answer:
    copied, mapped, direct = (calls.row("warm", 1_024, method) for method in METHODS)
    small_copied, _, small_direct = (calls.row("warm", 4, method) for method in METHODS)
    cold_copied, _, cold_direct = (calls.row("cold", 1_024, method) for method in METHODS)
    writing, sending = (broker.row(1_024, path).broker_cpu for path in ("write", "sendfile"))
    encrypting = broker.row(1_024, "TLS").broker_cpu
    return Answer(
        summary="""Zero copy saves CPU on large responses that come from the page cache. It does not
            help with small responses, where system calls dominate. With cold data it saves CPU too,
            but disk reads limit the throughput. It cannot be used with TLS.""",
        finding=f"""For 1 MiB responses from the page cache, the sender spends {copied.client_cpu}
            CPU-seconds per GB with read and write, {mapped.client_cpu} with mmap, and
            {direct.client_cpu} with sendfile. For 4 KiB responses, it spends
            {small_copied.client_cpu} with read and write and {small_direct.client_cpu} with
            sendfile, which needs a separate write for the header. With sendfile, throughput is
            {cold_direct.mb_s} MB/s from a cold cache and {direct.mb_s} MB/s from a warm cache. With
            read and write, it is {cold_copied.mb_s} MB/s from a cold cache and {copied.mb_s} MB/s
            from a warm cache.

            A complete broker that serves 1 MiB fetches spends {writing} CPU-seconds per GB with
            read and write, {sending} with sendfile, and {encrypting} with TLS.""",
        advice="""Sending a file with the read and write system calls copies each byte twice, and
            using mmap copies it once. sendfile only passes references to pages, as the diagram
            below shows. The disk and the network card move their data without the CPU, by direct
            memory access (DMA). Kafka can use
            sendfile because a batch has the same format on disk and on the network. To benefit from
            it, leave enough memory for the page cache, and make fetches larger with
            `fetch.min.bytes`. On the loopback interface the sender also does some of the receiver's
            work, so the ratios will differ on a real network.

            With TLS, the bytes on the network differ from the bytes on disk. Like Apache Kafka,
            minikafka then reads and encrypts the data separately for each consumer. Allow for that
            CPU time before you enable TLS.""",
        charts=_charts(calls),
        claims=_claims(calls, broker),
    )


EXPERIMENT: Final = Experiment(
    name="zero-copy",
    question="When does zero copy help?",
    expectation="""Avoiding copies should matter only where copying is most of the work.""",
    measurements=(system_calls, broker),
    explain=explain,
    quick_s=16,
    full_s=75,
    labels={"write": "read, write"},
)
