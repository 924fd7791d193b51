"""The kinds of output line that `minikafka dump-log` prints.

For each entry, `text` is the line in Kafka's format and `data` is the object printed with `--json`.
"""

import json
from typing import Any, NamedTuple, Protocol

from minikafka.records.batch import CREATE_TIME, BatchHeader, next_sequence
from minikafka.records.compression import Codec
from minikafka.records.json_records import bytes_fields
from minikafka.records.record import Record

Json = dict[str, Any]


class Entry(Protocol):
    """One line of `minikafka dump-log` output."""

    @property
    def text(self) -> str: ...

    @property
    def data(self) -> Json: ...


class Note(NamedTuple):
    """An informational line of output, for example a note that an index is empty."""

    text: str
    data: Json


class BatchEntry(NamedTuple):
    """The line that `minikafka dump-log` prints for the header of a record batch."""

    position: int
    header: BatchHeader
    is_valid: bool

    @property
    def text(self) -> str:
        shown = self.data
        del shown["kind"], shown["timestampType"]
        shown["deleteHorizonMs"] = optional_long(shown["deleteHorizonMs"])
        names = {"maxTimestamp": timestamp_type(self.header)}
        return " ".join(f"{names.get(key, key)}: {_java(value)}" for key, value in shown.items())

    @property
    def data(self) -> Json:
        header = self.header
        horizon = header.base_timestamp if header.has_delete_horizon else None
        return {
            "kind": "batch",
            "baseOffset": header.base_offset,
            "lastOffset": header.last_offset,
            "count": header.record_count,
            "baseSequence": header.base_sequence,
            "lastSequence": header.last_sequence,
            "producerId": header.producer_id,
            "producerEpoch": header.producer_epoch,
            "partitionLeaderEpoch": header.partition_leader_epoch,
            "isTransactional": header.is_transactional,
            "isControl": header.is_control,
            "deleteHorizonMs": horizon,
            "position": self.position,
            "timestampType": timestamp_type(header),
            "maxTimestamp": header.max_timestamp,
            "size": header.size_bytes,
            "magic": header.magic,
            "compresscodec": codec_name(header.codec),
            "crc": header.crc,
            "isvalid": self.is_valid,
        }


class RecordEntry(NamedTuple):
    """The line that `minikafka dump-log` prints for one record.

    `control` is the decoded content of a control record. `key` and `payload` are the texts to
    print. If `with_metadata` is false, the text form contains only the key and the value.
    """

    header: BatchHeader
    record: Record
    with_metadata: bool
    control: tuple[str, Json | None] | None
    key: str | None
    payload: str | None
    decoded: Json | None

    @property
    def sequence(self) -> int:
        header = self.header
        if header.base_sequence < 0:
            return -1
        return next_sequence(header.base_sequence, self.record.offset - header.base_offset)

    @property
    def text(self) -> str:
        record = self.record
        words = ["|"]
        if self.with_metadata:
            headers = ",".join(name for name, _ in record.headers)
            words.append(
                f"offset: {record.offset} {timestamp_type(self.header)}: {record.timestamp} "
                f"keySize: {_size(record.key)} valueSize: {_size(record.value)} "
                f"sequence: {self.sequence} headerKeys: [{headers}]"
            )
            if self.control is not None:
                title, fields = self.control
                words.append(title if fields is None else f"{title} {compact_json(fields)}")
        if self.key is not None:
            words.append(f"key: {self.key}")
        if self.payload is not None:
            words.append(f"payload: {self.payload}")
        return " ".join(words) if len(words) > 1 else ""

    @property
    def data(self) -> Json:
        record = self.record
        out: Json = {
            "kind": "record",
            "offset": record.offset,
            "timestampType": timestamp_type(self.header),
            "timestamp": record.timestamp,
            "keySize": _size(record.key),
            "valueSize": _size(record.value),
            "sequence": self.sequence,
            "headerKeys": [name for name, _ in record.headers],
        }
        if self.control is not None:
            title, fields = self.control
            out["control"] = title.rstrip(":")
            if fields is not None:
                out["data"] = fields
        elif self.decoded is not None:
            out |= self.decoded
        elif self.key is not None or self.payload is not None:
            out |= bytes_fields("key", record.key) | bytes_fields("value", record.value)
        return out


class Row(NamedTuple):
    """An output line that consists of named values, such as an index entry. The fields are in the
    order in which Kafka prints them.
    """

    kind: str
    fields: Json

    @property
    def text(self) -> str:
        return " ".join(f"{name}: {_java(value)}" for name, value in self.fields.items())

    @property
    def data(self) -> Json:
        return {"kind": self.kind, **self.fields}


class ProducerRow(NamedTuple):
    """The output line for a producer's state in a `.snapshot` file. `batch` describes the
    producer's last batch, if that is known.
    """

    fields: Json
    transaction_first_offset: int | None
    last_timestamp: int
    batch: Json

    @property
    def text(self) -> str:
        parts = {
            **self.fields,
            "currentTxnFirstOffset": optional_long(self.transaction_first_offset),
            "lastTimestamp": self.last_timestamp,
            **self.batch,
        }
        return " ".join(f"{name}: {value}" for name, value in parts.items())

    @property
    def data(self) -> Json:
        return {
            "kind": "producer",
            **self.fields,
            "currentTxnFirstOffset": self.transaction_first_offset,
            "lastTimestamp": self.last_timestamp,
            **self.batch,
        }


def compact_json(value: Any) -> str:
    """Serialize a value as Kafka's tools do, without spaces and without escaping non-ASCII text."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def optional_long(value: int | None) -> str:
    """Format a value in the way that Java prints an `OptionalLong`."""
    return "OptionalLong.empty" if value is None else f"OptionalLong[{value}]"


def timestamp_type(header: BatchHeader) -> str:
    return "CreateTime" if header.timestamp_type == CREATE_TIME else "LogAppendTime"


def codec_name(codec: int) -> str:
    """Return the name of a compression codec, or its number if the codec is unknown."""
    return Codec(codec).name.lower() if codec in tuple(Codec) else str(codec)


def _java(value: Any) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def _size(data: bytes | None) -> int:
    return -1 if data is None else len(data)
