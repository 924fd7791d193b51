"""Measures the compression ratio and CPU cost of each codec on three kinds of data."""

from collections.abc import AsyncIterator, Callable, Mapping
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Experiment, Options, Venue, measurement
from minikafka.experiments.lab.loads import (
    BROKER_CPU,
    consume_bulk,
    produce_bulk,
)
from minikafka.experiments.lab.payloads import json_events, log_lines, random_values
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.table import Row, Table, ratio

_DATA: Final[Mapping[str, Callable[[int], list[bytes]]]] = {
    "log lines": log_lines,
    "JSON": json_events,
    "random": random_values,
}
_CODECS: Final = ("none", "lz4", "snappy", "zstd", "gzip")
_AT_BROKER: Final = "zstd at broker"


@measurement(
    Venue.ANY_CLUSTER,
    {
        "data": "data",
        "codec": "codec",
        "ratio": "compression ratio",
        "mb_s": "producer (MB/s)",
        "client_cpu": "producer CPU (s/GB)",
        **BROKER_CPU,
        "read_mb_s": "consumer (MB/s)",
        "read_cpu": "consumer CPU (s/GB)",
    },
    noisy=True,
)
async def codecs(options: Options) -> AsyncIterator[Row]:
    """Synthetic records of about 200 bytes are written in 64 KiB batches and read again. The ratio
    compares the size of the log with that of the uncompressed one. MB and GB count uncompressed
    values. "At broker" is an uncompressed producer and a topic with `compression.type=zstd`."""
    async with open_target(options) as target:
        for data, make in _DATA.items():
            values, sizes = make(5_000), {}
            for codec in (*_CODECS, _AT_BROKER):
                sent, kept = ("none", "zstd") if codec == _AT_BROKER else (codec, "producer")
                async with target.topic(configs={"compression.type": kept}) as topic:
                    written = await produce_bulk(
                        target, topic, values, 6 * options.scale, compression=sent
                    )
                    read = await consume_bulk(target, topic, written["record_count"])
                    sizes[codec] = await target.stored_bytes(topic)
                yield {
                    "data": data,
                    "codec": codec,
                    "ratio": ratio(sizes["none"], sizes[codec]),
                    **written,
                    "read_mb_s": read["mb_s"],
                    "read_cpu": read["client_cpu"],
                }


def explain(codecs: Table) -> Answer:
    """Build the answer, which compares the codecs on JSON and the kinds of data with zstd."""
    none, lz4, _, zstd, gzip = (codecs.row("JSON", codec) for codec in _CODECS)
    late, noise = codecs.row("JSON", _AT_BROKER), codecs.where(data="random").largest("ratio")
    json = codecs.where(data="JSON")
    at_producer = Table(codecs.columns, [row for row in codecs.rows if row["codec"] in _CODECS[1:]])
    return Answer(
        summary="""zstd shrinks text about as well as gzip for less CPU, and lz4 is cheaper still.
            Compress at the producer, and not at all if the data is random.""",
        finding=f"""zstd shrinks log lines by a factor of {codecs.row("log lines", "zstd").ratio}
            and JSON by {zstd.ratio}, where gzip reaches {gzip.ratio} and lz4 {lz4.ratio}. On random
            bytes the best factor is {noise}. A GB of JSON costs the producer {none.client_cpu}
            CPU-seconds uncompressed, {lz4.client_cpu} with lz4, {zstd.client_cpu} with zstd and
            {gzip.client_cpu} with gzip. The consumer needs {none.read_cpu} uncompressed and
            {zstd.read_cpu} with zstd. The broker needs {none.broker_cpu} and {zstd.broker_cpu}, but
            {late.broker_cpu} if it has to compress the batches itself.""",
        advice="""Take zstd where network or disk is scarce, lz4 where the producer's CPU is, and
            leave the topic's `compression.type` at `producer`. A batch is compressed once, then
            stored, replicated and fetched as it is. Compression raises throughput only when the
            network or the disk is the limit, which they rarely are on one machine. minikafka
            checks each record of an uncompressed batch, but only the checksum and header of a
            compressed one. Apache Kafka opens both, so expect more broker CPU there.""",
        charts=[
            Bars("How much smaller the log gets", at_producer, "data", "ratio", "codec"),
            Bars("JSON: what the producer pays", json, "codec", "client_cpu"),
            Bars("JSON: what the broker pays", json, "codec", "broker_cpu"),
        ],
        claims=[
            Claim(
                "zstd shrinks as well as gzip (factor)", ratio(zstd.ratio, gzip.ratio), at_least=0.9
            ),
            Claim(
                "gzip costs more than zstd (factor)",
                ratio(gzip.client_cpu, zstd.client_cpu),
                at_least=1.2,
            ),
            Claim(
                "lz4 costs less than zstd (factor)",
                ratio(lz4.client_cpu, zstd.client_cpu),
                at_most=1,
            ),
            Claim("Random bytes do not shrink (ratio)", noise, at_most=1.05),
            Claim(
                "Compressing at the broker costs it more (factor)",
                ratio(late.broker_cpu, zstd.broker_cpu),
                at_least=2,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="compression",
    question="Which compression pays, and who pays for it?",
    expectation="The data should decide the ratio, the codec the cost; the producer should pay.",
    measurements=(codecs,),
    explain=explain,
    quick_s=10,
    full_s=45,
)
