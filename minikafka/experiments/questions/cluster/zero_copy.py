"""Compares read/write, mmap and sendfile with a warm and a cold page cache, and measures TLS."""

from collections.abc import AsyncIterator, Iterator
from itertools import product
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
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
    Venue.THIS_MACHINE,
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
    """Without a broker: a file goes over a loopback socket to another process, in responses that
    each have a small header. For a cold cache, the file is evicted first; the disk itself or a
    hypervisor may still cache it."""
    cases = [("warm", chunk) for chunk in _CHUNKS_KIB] + [("cold", 1_024)] * CAN_EVICT
    with file_transfer(64 * options.scale) as transfer:
        for (cache, chunk), method in product(cases, METHODS):
            figures = transfer.send(method, chunk << 10, cold=cache == "cold")
            yield {"cache": cache, "chunk": chunk, "method": method, **figures}


@measurement(
    Venue.THIS_MACHINE,
    {"chunk": "KiB per response", "path": "sent by", **THROUGHPUT, **BROKER_CPU},
    noisy=True,
)
async def broker(options: Options) -> AsyncIterator[Row]:
    """With a broker: the SDK reads a log from the page cache, and `minikafka.send.path`
    has the broker read and write, or use sendfile. With TLS it has to read, encrypt and write."""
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


def explain(calls: Table, broker: Table) -> Answer:
    """Build the answer, which compares sendfile with copying for large and small responses."""
    copied, mapped, direct = (calls.row("warm", 1_024, method) for method in METHODS)
    small_copied, _, small_direct = (calls.row("warm", 4, method) for method in METHODS)
    cold_copied, _, cold_direct = (calls.row("cold", 1_024, method) for method in METHODS)
    writing, sending = (broker.row(1_024, path).broker_cpu for path in ("write", "sendfile"))
    encrypting = broker.row(1_024, "TLS").broker_cpu
    return Answer(
        summary="""It saves CPU on large responses from the page cache. Small responses cost system
            calls and cold data costs disk reads, however they are sent. TLS rules it out.""",
        finding=f"""In responses of 1 MiB from the page cache, a GB costs the sender
            {copied.client_cpu} CPU-seconds with read and write, {mapped.client_cpu} with mmap and
            {direct.client_cpu} with sendfile. In responses of 4 KiB it is {small_copied.client_cpu}
            with read and write and {small_direct.client_cpu} with sendfile, which needs a separate
            write for the header. From a cold cache sendfile reaches {cold_direct.mb_s} MB/s instead
            of {direct.mb_s}, and read and write {cold_copied.mb_s} instead of {copied.mb_s}. A
            whole broker that serves 1 MiB fetches needs {writing} CPU-seconds per GB when it
            copies, {sending} with sendfile and {encrypting} with TLS.""",
        advice="""Read and write copies each byte twice, mmap once, and sendfile only passes on
            references to pages. Kafka can use it because a batch is the same on disk and on the
            wire. To benefit, leave memory to the page cache and let fetches grow with
            `fetch.min.bytes`. On the loopback interface the sender also does some of the receiver's
            work, so a network card will show other factors. With TLS the bytes on the wire are no
            longer those on disk: minikafka, like Kafka, reads and encrypts them for each consumer
            anew, so allow for that CPU before you turn it on.""",
        charts=[
            Bars(
                "Sending from the page cache",
                calls.where(cache="warm"),
                "chunk",
                "client_cpu",
                "method",
            ),
            Bars(
                "Warm and cold, 1 MiB per response",
                calls.where(chunk=1_024),
                "cache",
                "mb_s",
                "method",
            ),
        ],
        claims=[
            Claim(
                "sendfile needs less CPU at 1 MiB (factor)",
                ratio(direct.client_cpu, copied.client_cpu),
                at_most=0.8,
            ),
            Claim(
                "It saves little or nothing at 4 KiB (factor)",
                ratio(small_direct.client_cpu, small_copied.client_cpu),
                at_least=0.8,
            ),
            Claim("The cold file came from the disk (%)", cold_direct.from_disk, at_least=90),
            Claim(
                "A cold cache is slower (factor)", ratio(cold_direct.mb_s, direct.mb_s), at_most=1
            ),
            Claim("The broker saves CPU at 1 MiB (factor)", ratio(sending, writing), at_most=1),
            Claim("TLS costs more than copying (factor)", ratio(encrypting, writing), at_least=1),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="zero-copy",
    question="When does zero copy pay?",
    expectation="Avoiding copies should matter only where copying is most of the work.",
    measurements=(system_calls, broker),
    explain=explain,
    quick_s=16,
    full_s=75,
)
