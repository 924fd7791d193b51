"""Checks, before the console writes a record, that the target topic's consumers can read it."""

from http import HTTPStatus
from typing import Final

from minikafka.console.arguments import Arguments, RequestError
from minikafka.console.watching.session import Session
from minikafka.operations.schema_codecs import Codec, SchemaCodecs
from minikafka.operations.schema_codecs.documents import PARTS, Part
from minikafka.operations.schema_codecs.records import framed_part, subject_of
from minikafka.operations.selecting.decoding import PARSED_MAX_BYTES, sentence
from minikafka.records.record import Record
from minikafka.runtime.tasks import yield_to_loop
from minikafka_client import SchemaRegistryError
from minikafka_client.schema_registry import RegisteredSchema
from minikafka_client.schema_registry.lag import is_not_found
from minikafka_client.schema_registry.wire_format import SchemaId

_DENIED: Final = (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)


class SchemaCheck:
    """Checks the records of one HTTP request, until it finds the first `problem`.

    If the subject `TOPIC-key` or `TOPIC-value` exists, that part of a record must be null, or be
    encoded with one of the subject's versions. A registry that cannot be asked is a problem too. If
    it denies the lookup, that is only a `warning`, because trying again would never help.
    Nothing is checked if the request's argument `skipSchemaCheck` is true.
    """

    def __init__(self, session: Session, arguments: Arguments) -> None:
        self._codecs = None if arguments.is_true("skipSchemaCheck") else session.codecs
        self._latest: dict[str, RegisteredSchema | None] = {}
        self._accepted: dict[tuple[SchemaId, str], Codec | None] = {}
        self.problem = ""
        self.warning = ""

    async def add(self, topic: str, record: Record, name: str = "this record") -> None:
        """Check a record that is about to be written to `topic`. `name` is used in `problem`."""
        for part in PARTS:
            if self._codecs is None or self.problem or getattr(record, part) is None:
                continue
            subject = subject_of(topic, part)
            try:
                await self._check(self._codecs, subject, record, part)
            except SchemaRegistryError as error:
                text = sentence(f"the {part}s of {topic} cannot be checked for a schema: {error}")
                if error.status in _DENIED:
                    self._latest[subject], self.warning = None, text
                else:
                    self.problem = text
            except ValueError as error:
                latest = self._latest[subject]
                assert latest is not None, "only a part with a subject is checked"
                self.problem = (
                    f"The {part}s of {topic} have a schema ({latest.schema.schema_type}, subject "
                    f"{subject}), so consumers probably cannot read the {part} of {name}. "
                    f"{sentence(str(error))}"
                )

    def require_no_problem(self) -> None:
        if self.problem:
            advice = "To write anyway, choose “Allow data without a schema check”."
            raise RequestError(f"{self.problem} Nothing was written. {advice}", HTTPStatus.CONFLICT)

    async def _check(self, codecs: SchemaCodecs, subject: str, record: Record, part: Part) -> None:
        """Raise ValueError if the subject exists, and the key or value does not use it."""
        if subject not in self._latest:
            self._latest[subject] = await codecs.latest_version(subject)
        if (latest := self._latest[subject]) is None:
            return
        if (framed := framed_part(record, part)) is None:
            raise ValueError("it has no schema id")
        schema_id, payload = framed
        if (schema_id, subject) not in self._accepted:
            if schema_id != latest.schema_id:
                await _require_version(codecs, schema_id, subject)
            try:
                self._accepted[schema_id, subject] = await codecs.of_id(schema_id, subject)
            except ValueError:  # Consumers may have an extra that the console lacks.
                self._accepted[schema_id, subject] = None
        if (codec := self._accepted[schema_id, subject]) and len(payload) <= PARSED_MAX_BYTES:
            await yield_to_loop()  # One batch of dead letters can take seconds to decode.
            try:
                codec.check(payload)
            except ValueError as error:
                raise ValueError(f"it does not match schema {schema_id}: {error}") from None


async def _require_version(codecs: SchemaCodecs, schema_id: SchemaId, subject: str) -> None:
    try:
        await codecs.registry.lookup(subject, await codecs.registry.get_schema(schema_id, subject))
    except SchemaRegistryError as error:
        # A registry may reject a schema of another format as invalid.
        if is_not_found(error) or error.status == HTTPStatus.UNPROCESSABLE_ENTITY:
            raise ValueError(f"its schema id {schema_id} is not in that subject") from None
        raise
