"""Runs of small batches are cheap, and behave like the batches that they contain."""

from functools import partial, wraps
from random import Random

import pytest
from google.protobuf.empty_pb2 import Empty
from harness.work import counting_lines
from unit.client.test_client_fetcher import buffered, data, marker

from minikafka.protocol.messages.fetch import AbortedTransaction, PartitionData
from minikafka.records.batch import HEADER_BYTES, rewrite_crc
from minikafka.records.builder import build_batch
from minikafka_client import Consumer, FetchedBatch
from minikafka_client.consumer.decoder import Decoder
from minikafka_client.consumer.subscription_state import SubscriptionState
from minikafka_client.errors import ClientError, CorruptData
from minikafka_client.fetched import decode_if_small
from minikafka_client.schema_registry import Schema, SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer
from minikafka_client.schema_registry.json_schema import JsonSchemaDeserializer
from minikafka_client.schema_registry.protobuf import ProtobufDeserializer
from minikafka_client.serialization.interfaces import Deserializer
from minikafka_client.serialization.routing import DeserializerByTopic

URL = "http://localhost:1"
"""No test here contacts a registry."""


def state_of(batches, aborted=()):
    answer = PartitionData(records=memoryview(b"".join(batches)), aborted_transactions=aborted)
    return buffered(answer, 0, read_committed=True)


def singles(count):
    return [data(offset, -1, b"%d" % offset) for offset in range(count)]


async def drain(state, **options):
    """Return the offsets of each group of records that is decoded together."""
    steps, groups = [], []
    settings = Consumer("localhost:9092", **options)._settings
    decoder = Decoder(SubscriptionState(0), settings, lambda step, _: steps.append(step))
    while state.batches:
        decoder.open_batch(state)
        while steps:
            await steps.pop()
        if state.records:
            groups.append([each.offset for each in state.take_records(len(state.records))])
    return groups


@pytest.mark.parametrize("seed", range(20))
def test_any_mix_of_reads_keeps_the_records_and_the_totals(seed):
    random, log, aborted, visible, offset, size_bytes = Random(seed), [], [], [], 0, 0
    for _ in range(60):
        count, producer = random.choice([1, 1, 1, 2, 3, 5, 9]), random.choice([-1, 7] * 5 + [8])
        log.append(data(offset, producer, *[b"v"] * count))
        if producer == 8:
            aborted.append(AbortedTransaction(producer_id=8, first_offset=offset))
        else:
            visible += range(offset, offset + count)
            size_bytes += len(log[-1])
        if producer >= 0:
            log.append(marker(offset + count, producer, committed=producer == 7))
        offset += count + 1
    state, seen = state_of(log, aborted), []
    assert state.buffered_bytes == size_bytes
    while state.records or state.batches:
        assert state.position == visible[len(seen)]
        assert state.buffered_count + len(state.records) == len(visible) - len(seen)
        assert state.buffered_bytes == sum(each.size_bytes for each in state.batches)
        if (choice := random.randrange(8)) == 0:
            state.split_run()
            batch = state.take_batch()
            assert type(batch) is FetchedBatch
            seen += [each.offset for each in batch]
        elif not state.records:
            state.open_batch(decode_if_small(state.batches[0]))
        elif choice == 1:
            state.keep_decoded(random.randrange(4))
        else:
            taken = [each.offset for each in state.take_records(random.randint(1, 5))]
            if choice == 2:
                state.put_back(state.current.part(taken[0], taken[-1] + 1))
            else:
                seen += taken
    assert seen == visible


def test_ten_times_the_small_batches_need_no_more_objects():
    assert len(state_of(singles(500)).batches) == len(state_of(singles(50)).batches)


def test_giving_back_each_record_of_a_run_is_linear():
    def lines(count):
        state = state_of(singles(count))
        with counting_lines("minikafka") as counts:
            for step in range(2 * count):
                if not state.records:
                    state.open_batch(decode_if_small(state.batches[0]))
                offset = state.records.popleft().offset
                assert offset == step // 2
                if step % 2 == 0:
                    state.put_back(state.current.part(offset, offset + 1))
        return counts[0]

    assert lines(200) < 12 * lines(20)


@pytest.mark.parametrize("has_valid_crc", [False, True])
async def test_the_records_before_a_corrupt_batch_come_first(has_valid_crc):
    log = [bytearray(each) for each in singles(9)]
    log[5][HEADER_BYTES] += 2
    if has_valid_crc:
        rewrite_crc(log[5])
    groups = await drain(state := state_of(log))
    assert [offset for each in groups for offset in each] == [0, 1, 2, 3, 4]
    assert isinstance(state.error, CorruptData)
    assert "seek to 6" in str(state.error)


@pytest.mark.parametrize(("refused", "lookup_count"), [(0, 1), (5, 2)])
async def test_the_records_before_a_failed_lookup_come_first(refused, lookup_count):
    class Refusing(SchemaRegistry):
        async def get_schema(self, schema_id):
            if schema_id == refused:
                errors.append(ClientError("refused"))
                raise errors[-1]
            return Schema('"null"')

    errors, state = [], state_of([data(at, -1, at.to_bytes(5)) for at in range(9)])
    deserializer = AvroDeserializer(Refusing(URL))
    assert await drain(state, value_deserializer=deserializer) == [[at] for at in range(refused)]
    assert (state.error, state.position, len(errors)) == (errors[-1], refused, lookup_count)


class WithoutLookups(Deserializer):
    _deserializers = None  # Only the SDK's own class has its members under this name.

    def deserialize(self, data, context):
        return data


class Downloading(WithoutLookups):
    async def prepare(self, payloads, context):
        if b"5" in payloads:
            raise FileNotFoundError


class Traced(AvroDeserializer):
    @wraps(AvroDeserializer.prepare)
    async def prepare(self, payloads, context):
        await super().prepare(payloads, context)


def with_prepare(prepare):
    deserializer = WithoutLookups()
    deserializer.prepare = prepare
    return deserializer


@pytest.mark.parametrize("option", ["key_deserializer", "value_deserializer"])
@pytest.mark.parametrize(
    ("deserializer", "keeps_runs"),
    [
        (bytes, True),
        (WithoutLookups(), True),
        (AvroDeserializer(SchemaRegistry(URL)), True),
        (JsonSchemaDeserializer(SchemaRegistry(URL)), True),
        (ProtobufDeserializer(Empty), True),
        (DeserializerByTopic({"t": WithoutLookups(), "other": bytes}), True),
        (Downloading(), False),
        (Traced(SchemaRegistry(URL)), False),
        (with_prepare(partial(Downloading.prepare, None)), False),
        (with_prepare(DeserializerByTopic({"t": Downloading()}).prepare), False),
        (DeserializerByTopic({"t": DeserializerByTopic({"t": Downloading()})}), False),
    ],
)
async def test_only_the_sdks_own_prepare_receives_a_run(option, deserializer, keeps_runs):
    groups = await drain(state_of(singles(3)), **{option: deserializer})
    assert groups == ([[0], [1, 2]] if keeps_runs else [[0], [1], [2]])


async def test_the_records_before_a_users_exception_come_first():
    state = state_of(singles(9))
    with pytest.raises(FileNotFoundError):
        await drain(state, value_deserializer=Downloading())
    assert state.position == 5


async def test_a_run_that_expands_greatly_is_decoded_batch_by_batch():
    records = [(1, None, bytes(200_000), ())]
    state = state_of([build_batch(records, base_offset=at, codec=1) for at in range(6)])
    assert await drain(state) == [[at] for at in range(6)]


def test_giving_back_the_rest_of_each_list_is_linear():
    """`poll` does this at each unreadable record if the offsets have gaps."""

    def lines(count):
        state = state_of(singles(2 * count)[::2])
        with counting_lines("minikafka") as counts:
            for step in range(count):
                state.open_batch(decode_if_small(state.batches[0]))
                first, *rest = state.take_records(count)
                assert first.offset == 2 * step
                if rest:
                    state.put_back(state.current.rest_from(first.offset + 1))
        return counts[0]

    assert lines(200) < 12 * lines(20)


async def test_runs_of_well_compressed_documents_are_not_split_and_decoded_again():
    records = [(1, None, Random(1).randbytes(300) * 30, ())]
    state = state_of([build_batch(records, base_offset=at, codec=1) for at in range(200)])
    run_count = len(state.batches)
    assert len(await drain(state)) == run_count < 20
