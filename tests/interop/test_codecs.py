"""Every client can read what every other client has produced, with each compression codec."""

import pytest
from harness.brokers.broker import RunningBroker
from harness.brokers.segments import stored_codecs
from harness.third_party.clients import CODECS, PYTHON_CLIENTS, Client, Keyed, by_partition
from harness.third_party.java import JavaConsole
from harness.third_party.kcat import Kcat

CLIENTS: tuple[Client, ...] = (Kcat(), *PYTHON_CLIENTS, JavaConsole())


def records_of(client: Client, codec: str) -> list[Keyed]:
    """Return compressible records of varied sizes that name their client and codec."""
    return [
        Keyed(f"{client.name}-{n % 7}".encode(), f"{codec} {n} ".encode() * (n * n % 1000))
        for n in range(120)
    ]


@pytest.fixture(scope="module", params=CODECS)
def codec(request: pytest.FixtureRequest, broker: RunningBroker) -> str:
    """A codec whose topic holds the records that each client in turn has produced with it."""
    codec = str(request.param)
    with broker.connect() as wire:
        wire.create_topic(f"codec-{codec}")
    for client in CLIENTS:
        records = records_of(client, codec)
        client.produce(broker.bootstrap, f"codec-{codec}", records, codec)
    return codec


def test_batches_are_stored_as_they_were_compressed(broker: RunningBroker, codec: str) -> None:
    stored = stored_codecs(broker.log_dir, f"codec-{codec}")
    # librdkafka sends a batch uncompressed if compression would make it larger.
    assert stored - {"none"} == {codec} - {"none"}


@pytest.mark.parametrize("reader", CLIENTS, ids=lambda client: client.name)
def test_every_client_reads_what_all_wrote(
    broker: RunningBroker, codec: str, reader: Client
) -> None:
    read = by_partition(reader.read(broker.bootstrap, f"codec-{codec}"))[0]
    expected = [record for client in CLIENTS for record in records_of(client, codec)]
    assert read == expected
