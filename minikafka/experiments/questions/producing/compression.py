"""Measures the compression ratio and CPU cost of each codec on three kinds of data."""

from collections.abc import AsyncIterator, Callable, Mapping
from statistics import fmean
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.loads import (
    BROKER_CPU,
    consume_bulk,
    produce_bulk,
)
from minikafka.experiments.lab.payloads import json_events, log_lines, random_values
from minikafka.experiments.lab.target import Target, open_target
from minikafka.experiments.table import Row, Table, ratio

_DATA: Final[Mapping[str, Callable[[int], list[bytes]]]] = {
    "log lines": log_lines,
    "JSON": json_events,
    "random": random_values,
}
_CODECS: Final = ("none", "lz4", "snappy", "zstd", "gzip")
_AT_BROKER: Final = "zstd at broker"


@measurement(
    Environment.ANY_CLUSTER,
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
    """This measurement compares the compression ratio, speed and CPU cost of each codec.

    Synthetic records of about 200 bytes are written in 64 KiB batches and read back. The
    compression ratio is the size of the uncompressed log divided by the size of the compressed log.
    MB and GB refer to the uncompressed values. In the rows "zstd at broker", the producer does not
    compress and the topic has `compression.type=zstd`. The codecs take turns with 6 MB each. A
    round of a full run is the mean of four such turns, so that a change in the machine's speed
    affects the codecs more evenly.
    """
    async with open_target(options) as target:
        for data, make in _DATA.items():
            values = make(5_000)
            turns: dict[str, list[dict[str, float]]] = {
                codec: [] for codec in (*_CODECS, _AT_BROKER)
            }
            for _ in range(options.scale):
                for codec, results in turns.items():
                    results.append(await _write_and_read(target, values, codec))
            for codec, results in turns.items():
                means = {key: fmean(each[key] for each in results) for key in results[0]}
                factor = ratio(turns["none"][0]["stored_bytes"], means["stored_bytes"])
                yield {"data": data, "codec": codec, "ratio": factor, **means}


async def _write_and_read(target: Target, values: list[bytes], codec: str) -> dict[str, float]:
    sent, kept = ("none", "zstd") if codec == _AT_BROKER else (codec, "producer")
    async with target.topic(configs={"compression.type": kept}) as topic:
        written = await produce_bulk(target, topic, values, 6, compression=sent)
        read = await consume_bulk(target, topic, written["record_count"])
        return {
            **written,
            "read_mb_s": read["mb_s"],
            "read_cpu": read["client_cpu"],
            "stored_bytes": await target.stored_bytes(topic),
        }


def explain(codecs: Table) -> Answer:
    none, lz4, _, zstd, gzip = (codecs.row("JSON", codec) for codec in _CODECS)
    late, noise = codecs.row("JSON", _AT_BROKER), codecs.where(data="random").largest("ratio")
    json = codecs.where(data="JSON")
    at_producer = Table(codecs.columns, [row for row in codecs.rows if row["codec"] in _CODECS[1:]])
    return Answer(
        summary="""zstd compresses text about as well as gzip and uses less CPU. lz4 uses even less
            CPU. Compress in the producer, and do not compress random data.""",
        finding=f"""zstd compresses log lines by a factor of
            {codecs.row("log lines", "zstd").ratio}. It compresses JSON by a factor of {zstd.ratio},
            compared with {gzip.ratio} for gzip and {lz4.ratio} for lz4. On random bytes, the best
            factor of any codec is {noise}.

            For one GB of JSON, the producer spends {none.client_cpu} CPU-seconds without
            compression, {lz4.client_cpu} with lz4, {zstd.client_cpu} with zstd, and
            {gzip.client_cpu} with gzip. The consumer spends {none.read_cpu} without compression and
            {zstd.read_cpu} with zstd. The broker spends {none.broker_cpu} without compression and
            {zstd.broker_cpu} with zstd, but {late.broker_cpu} if it has to compress the batches
            itself.""",
        advice="""Use zstd if network bandwidth or disk space is scarce, and lz4 if the producer's
            CPU is scarce. Leave the topic's `compression.type` set to the value `producer`. A batch
            is then compressed once, and is stored, replicated and fetched unchanged. Compression
            raises throughput only if the network or the disk is the bottleneck, which is rare on a
            single machine.

            Compression saves the broker little or no CPU. Like Apache Kafka, minikafka decompresses
            each batch to check its records, which costs least with lz4 and snappy, and most with
            gzip.""",
        charts=[
            Bars("Compression ratio by kind of data", at_producer, "data", "ratio", "codec"),
            Bars("Producer CPU for JSON", json, "codec", "client_cpu"),
            Bars("Broker CPU for JSON", json, "codec", "broker_cpu"),
        ],
        claims=[
            Claim(
                "zstd compresses JSON about as well as gzip. Its compression ratio was {} times "
                "that of gzip",
                ratio(zstd.ratio, gzip.ratio),
                at_least=0.9,
            ),
            Claim(
                "gzip uses more producer CPU than zstd. It used {} times as much",
                ratio(gzip.client_cpu, zstd.client_cpu),
                at_least=1.2,
            ),
            Claim(
                "lz4 uses less producer CPU than zstd. It used {} times as much",
                ratio(lz4.client_cpu, zstd.client_cpu),
                at_most=1,
            ),
            Claim(
                "Random bytes do not compress. The best compression ratio of any codec was {}",
                noise,
                at_most=1.05,
            ),
            Claim(
                "The broker uses more CPU if it compresses the batches than if the producer does. "
                "It used {} times as much",
                ratio(late.broker_cpu, zstd.broker_cpu),
                at_least=1.1,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="compression",
    question="Which compression codec should I use, and where does it cost CPU?",
    expectation="""The compression ratio should depend mostly on the data, and the CPU cost mostly
        on the codec. Most of that cost should fall on the producer.""",
    measurements=(codecs,),
    explain=explain,
    quick_s=10,
    full_s=60,
)
