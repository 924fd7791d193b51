"""A datetime without a time zone is local time, also in the hour that repeats in autumn."""

import sys
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from fastavro.write import LOGICAL_WRITERS
from harness.schemas.registry_stand_in import read, write

from minikafka_client.schema_registry import SchemaRegistry
from minikafka_client.schema_registry.avro import AvroDeserializer, AvroSerializer

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="Windows lacks time.tzset")

INSTANTS = ["timestamp-millis", "timestamp-micros"]
NOON = datetime.fromisoformat("2026-07-01 12:00:00.123")
SKIPPED = datetime.fromisoformat("2026-03-29 02:30")


class Timestamp(datetime):
    """A subclass that, like some data frames' timestamps, refuses to convert a naive value."""

    def astimezone(self, tz: Any = None) -> Any:
        if self.tzinfo is None:
            raise TypeError("a naive timestamp cannot be converted")
        return super().astimezone(tz)


@pytest.fixture(autouse=True)
def central_europe() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


async def round_trip(registry: SchemaRegistry, name: str, value: Any, **options: Any) -> Any:
    serializer = AvroSerializer(registry, {"type": "long", "logicalType": name}, **options)
    return await read(AvroDeserializer(registry), await write(serializer, value))


@pytest.mark.parametrize("kind", [datetime, Timestamp])
@pytest.mark.parametrize("name", INSTANTS)
async def test_each_instant_around_the_end_of_summer_time_is_kept(
    registry: SchemaRegistry, name: str, kind: Any
) -> None:
    for step in range(10):
        instant = datetime(2026, 10, 24, 23, tzinfo=UTC) + step * timedelta(minutes=25)
        local = datetime.fromtimestamp(instant.timestamp())
        naive = kind(*local.timetuple()[:6], fold=local.fold)
        assert await round_trip(registry, name, naive) == instant


@pytest.mark.parametrize(
    ("name", "value", "expected"),
    [
        ("timestamp-millis", NOON, NOON.replace(hour=10, tzinfo=UTC)),
        ("timestamp-micros", NOON.replace(tzinfo=UTC), NOON.replace(tzinfo=UTC)),
        ("timestamp-millis", SKIPPED, SKIPPED.replace(hour=1, tzinfo=UTC)),
        ("local-timestamp-millis", NOON, NOON),
        ("local-timestamp-micros", SKIPPED, SKIPPED),
        ("timestamp-micros", datetime.max, datetime.max.replace(hour=22, tzinfo=UTC)),
        ("timestamp-millis", datetime.min, -62_135_600_400_000),
    ],
)
async def test_other_datetimes_keep_their_meaning(
    registry: SchemaRegistry, name: str, value: datetime, expected: object
) -> None:
    assert await round_trip(registry, name, value) == expected


async def test_an_applications_own_conversion_receives_the_naive_value(
    registry: SchemaRegistry, monkeypatch: pytest.MonkeyPatch
) -> None:
    def as_utc(value: datetime, _schema: object) -> int:
        return round(value.replace(tzinfo=value.tzinfo or UTC).timestamp() * 1000)

    monkeypatch.setitem(LOGICAL_WRITERS, "long-timestamp-millis", as_utc)
    assert await round_trip(registry, "timestamp-millis", NOON) == NOON.replace(tzinfo=UTC)


@pytest.mark.parametrize("name", INSTANTS)
async def test_windows_refuses_a_naive_instant_unless_validation_is_off(
    registry: SchemaRegistry, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setattr("minikafka_client.schema_registry.avro_logical.IS_WINDOWS", True)
    with pytest.raises(ValueError, match="has no time zone"):
        await round_trip(registry, name, NOON)
    for aware in (NOON.astimezone(), NOON.replace(tzinfo=UTC)):
        assert await round_trip(registry, name, aware) == aware
    assert await round_trip(registry, f"local-{name}", NOON) == NOON
    assert await round_trip(registry, name, NOON, validate=False) == NOON.astimezone()
