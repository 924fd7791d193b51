"""The Avro serializer writes no `uuid` at which another client's reader would raise."""

from io import BytesIO
from uuid import UUID

import fastavro
import pytest
from harness.schemas.registry_stand_in import read, write

from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer
from minikafka_client.serialization.interfaces import SerializationContext

KIND = {"type": "string", "logicalType": "uuid"}
ID = UUID(int=0xABCDEF << 100)


def order(kind, **attributes):
    field = {"name": "id", "type": kind, **attributes}
    return {"type": "record", "name": "Order", "fields": [field]}


@pytest.mark.parametrize("text", ["order-17", "", str(ID)[:-1]])
@pytest.mark.parametrize("kind", [KIND, ["null", KIND]], ids=["plain", "nullable"])
async def test_other_text_needs_a_plain_string_or_no_validation(registry, kind, text):
    value = {"id": text}
    with pytest.raises(ValueError, match=rf"Order\.id: '{text}' is not a UUID"):
        await write(AvroSerializer(registry, order(kind)), value)
    for serializer in (
        AvroSerializer(registry, order("string")),
        AvroSerializer(registry, order(kind), validate=False),
    ):
        assert await read(AvroDeserializer(registry), await write(serializer, value)) == value


@pytest.mark.parametrize("validate", [False, True])
@pytest.mark.parametrize("given", [ID, str(ID), str(ID).upper(), ID.hex, ID.urn], ids=repr)
@pytest.mark.parametrize("kind", [KIND, ["null", KIND]], ids=["plain", "nullable"])
async def test_each_spelling_of_a_uuid_is_written_as_given(registry, kind, given, validate):
    data = await write(AvroSerializer(registry, order(kind), validate=validate), {"id": given})
    assert data.endswith(str(given).encode())
    assert fastavro.schemaless_reader(BytesIO(data[5:]), order(kind)) == {"id": ID}


@pytest.mark.parametrize("kind", [KIND, [KIND, "null"]], ids=["plain", "nullable"])
async def test_a_default_must_be_a_uuid_too(registry, kind):
    with pytest.raises(ValueError, match=r"Order\.id: '' is not a UUID"):
        await write(AvroSerializer(registry, order(kind, default="")), {})
    data = await write(AvroSerializer(registry, order(kind, default=str(ID))), {})
    assert data.endswith(str(ID).encode())


async def test_a_default_is_not_checked_again_for_each_record(registry, monkeypatch):
    converted = []

    def convert(value, _schema):
        converted.append(value)
        return value

    monkeypatch.setitem(fastavro.write.LOGICAL_WRITERS, "string-uuid", convert)
    serializer = AvroSerializer(registry, order(KIND, default=str(ID)))
    serialize = await serializer.bind(SerializationContext("orders", "value"))
    assert all(serialize({}).endswith(str(ID).encode()) for _ in range(3))
    assert converted == [str(ID)]


@pytest.mark.parametrize(
    "declare",
    [
        lambda text: (order(KIND), {"id": text}),
        lambda text: (order(KIND, default=text), {}),
        lambda text: ([order(["null", KIND]), "null"], {"id": text}),
        lambda text: ({"type": "array", "items": order(KIND)}, [{"id": text}]),
        lambda text: ({"type": "map", "values": [KIND, "null"]}, {"a": None, "b": text}),
    ],
    ids=["record", "inner default", "union", "array", "map"],
)
async def test_a_uuid_inside_a_default_is_checked(registry, declare):
    def serializer(text):
        kind, default = declare(text)
        return AvroSerializer(registry, order(kind, default=default) | {"name": "Parcel"})

    with pytest.raises(ValueError, match=r"Parcel\.id: 'x' is not a UUID"):
        await write(serializer("x"), {})
    assert str(ID).encode() in await write(serializer(str(ID)), {})


async def test_a_programs_own_use_of_fastavro_still_refuses_other_text(registry):
    schema, value = order(KIND), {"id": "order-17"}
    await write(AvroSerializer(registry, schema, validate=False), value)
    with pytest.raises(ValueError, match="badly formed"):
        fastavro.schemaless_writer(BytesIO(), schema, value)
