"""Runs the examples of the SDK's overview and main pages against a broker process."""

import asyncio
import re
import signal
import sys
from collections.abc import Iterator

import pytest
from harness.brokers.broker import RunningBroker
from harness.documents import examples, load_examples
from harness.sdk.sdk_topics import committed_values
from harness.waiting import eventually

from minikafka_client import Admin, BrokerError, Consumer, Producer

pytestmark = pytest.mark.own_broker


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    """A separate broker, because the examples' topic names could collide on the shared one."""
    settings = {"transaction.state.log.num.partitions": "1"}
    with RunningBroker(tmp_path_factory.mktemp("document"), settings) as running:
        yield running


async def first_value(broker: RunningBroker, topic: str) -> bytes | None:
    options = {"start": "earliest", "isolation_level": "read_committed"}
    async with Consumer(broker.bootstrap, topic, **options) as consumer:
        return (await consumer.next_batch(30_000)).values()[0]


async def test_introductory_service_example(broker: RunningBroker) -> None:
    service = asyncio.create_task(load_examples("client/README.md").main(broker.bootstrap))
    async with Producer(broker.bootstrap) as producer:
        await producer.send_many("orders", [b"no JSON", b'{"price": 5, "quantity": 3}'])
    assert await first_value(broker, "invoices") == b'{"total":15}'
    assert await first_value(broker, "orders.dead") == b"no JSON"
    assert not service.done()
    signal.raise_signal(signal.SIGTERM)
    await service


async def test_producing_examples(broker: RunningBroker) -> None:
    page = load_examples("client/producing.md")
    await page.produce(broker.bootstrap)
    assert len(await committed_values(broker, "clicks")) == 1002
    async with Producer(broker.bootstrap) as producer:
        assert await page.import_prices(producer, {b"a": b"1", b"b": b"2"}) == 2
    with pytest.raises(BrokerError, match="2000000 bytes"):
        await page.import_lines(broker.bootstrap, [b"a", bytes(2_000_000), b"b"])
    assert await committed_values(broker, "lines") == [b"a", b"b"]


async def test_transaction_examples(broker: RunningBroker) -> None:
    page = load_examples("client/transactions.md")
    await page.transfer(broker.bootstrap)
    audit = asyncio.create_task(page.audit(broker.bootstrap))
    assert await first_value(broker, "audited") == b"100"
    audit.cancel()
    with pytest.raises(asyncio.CancelledError):
        await audit


async def test_service_examples(broker: RunningBroker, capsys: pytest.CaptureFixture[str]) -> None:
    page = load_examples("client/services.md")
    async with Producer(broker.bootstrap) as producer:
        producer.post("parcels", b"books")
    service = page.shipping(broker.bootstrap)
    running = asyncio.create_task(service.run())
    await eventually(lambda: service.metrics()["records-handled-total"])
    assert page.probe(service)[0] == 200
    service.stop()
    await running
    assert page.probe(service)[0] == 503
    assert capsys.readouterr().out == "shipping books\n"


async def test_sigterm_commits_and_leaves(broker: RunningBroker) -> None:
    bootstrap, name = broker.bootstrap, "sdk-sigterm"
    async with Producer(bootstrap) as producer:
        await producer.send(name, b"1")
    program = re.sub("orders|billing", name, examples("client/consuming.md"))
    program += f"asyncio.run(serve({bootstrap!r}))"
    service = await asyncio.create_subprocess_exec(
        sys.executable, "-uc", program, stdout=asyncio.subprocess.PIPE
    )
    assert service.stdout is not None
    try:
        assert await asyncio.wait_for(service.stdout.readline(), 60) == b"0 0 None b'1'\n"
    finally:
        service.terminate()
        await service.communicate()
    assert service.returncode == 0
    async with Admin(bootstrap) as admin:
        assert list((await admin.list_group_offsets(name)).values()) == [1]
        assert not (await admin.describe_group(name)).members
