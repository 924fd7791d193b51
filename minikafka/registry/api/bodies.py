"""Reads the bodies of requests. A field that is null counts as absent, except in a config.

Unknown settings are refused. Unknown fields beside a schema are ignored, because tools that copy
schemas send back whole responses.
"""

import json
from typing import Any, Final, NoReturn

from minikafka.registry.core.content import (
    AVRO,
    LATEST,
    NUMBER_MAX,
    Json,
    Reference,
    canonical,
)
from minikafka.registry.core.contracts import RULE_LISTS
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.proposal import SchemaRequest
from minikafka.registry.core.settings import (
    CONFIG_FIELDS,
    LEVEL,
    LEVELS,
    MODES,
    POLICY,
    unsupported,
)
from minikafka.registry.formats.limits import MAX_DEPENDENCY_COUNT
from minikafka.registry.formats.schema import shortened

BODY_MAX_BYTES: Final = 8 << 20
CONTRACT_MAX_CHARACTERS: Final = 256 << 10
"""The size limit of the metadata and of the rule set, as JSON."""
_CONTRACT_MAX_DEPTH: Final = 8
_TAG_FIELDS: Final = ("schemaTagsToAdd", "schemaTagsToRemove", "propagateSchemaTags")
_TYPE_NAMES: Final = {
    str: "a string",
    int: "an integer",
    bool: "true or false",
    list: "an array",
    dict: "an object",
}


def document_of(body: bytes) -> Json:
    """Decode a request body as a JSON object. Raises `BAD_REQUEST` if it is anything else."""
    try:
        document = json.loads(body, parse_constant=_not_a_number)
        # JSON can express lone surrogates and infinite numbers, which cannot be stored.
        json.dumps(document, ensure_ascii=False, allow_nan=False).encode()
    except (ValueError, RecursionError) as error:
        raise RegistryError(Code.BAD_REQUEST, f"The body is not valid JSON: {error}") from None
    if not isinstance(document, dict):
        raise RegistryError(Code.BAD_REQUEST, "The body must be a JSON object")
    return document


def _not_a_number(text: str) -> NoReturn:
    raise ValueError(f"{text} is not a number")


def refuse(settings: Json, code: Code) -> None:
    """Raise an error that names the unsupported `settings`, unless all are empty or false."""
    if given := [f"{name}={json.dumps(value)}" for name, value in settings.items() if value]:
        raise RegistryError(code, shortened(f"The registry does not support {', '.join(given)}."))


def schema_request(body: Json, *, normalize: bool) -> SchemaRequest:
    """Parse the body of a request that contains a schema.

    Raises `INVALID_SCHEMA`, `INVALID_VERSION` or `INVALID_RULE_SET` for a malformed field, and
    `SCHEMA_TOO_LARGE` if a size limit is exceeded.
    """
    refuse({name: body.get(name) for name in _TAG_FIELDS}, Code.INVALID_SCHEMA)
    references = _field(body, "references", list) or []
    if len(references) > MAX_DEPENDENCY_COUNT:
        text = f"Invalid schema: it has more than {MAX_DEPENDENCY_COUNT} references"
        raise RegistryError(Code.SCHEMA_TOO_LARGE, text)
    return SchemaRequest(
        _field(body, "schema", str),
        (_field(body, "schemaType", str) or AVRO).upper(),
        tuple(map(_reference, references)),
        _metadata(body, "metadata"),
        _rule_set(body, "ruleSet"),
        _number(body, "id", Code.INVALID_SCHEMA),
        _number(body, "version", Code.INVALID_VERSION),
        normalize,
    )


def config_changes(body: Json) -> Json:
    """Return the config fields that a request body sets. None removes a field.

    The result uses the field names of the stored config, so `compatibility` becomes
    `compatibilityLevel`. Raises `INVALID_LEVEL` if the body sets no field, or a field or a value
    that is not supported.
    """
    body = {**body, "subject": None}
    # Only null removes the level. An empty string, such as an unset shell variable, does not.
    if (level := body.pop("compatibility", "")) != "":
        body[LEVEL] = body.get(LEVEL) if level is None else level
    changes: dict[str, Any] = {}
    for name in filter(body.__contains__, CONFIG_FIELDS):
        if name.endswith("Metadata"):
            changes[name] = _metadata(body, name)
        elif name.endswith("RuleSet"):
            changes[name] = _rule_set(body, name)
        else:
            changes[name] = _field(body, name, CONFIG_FIELDS[name], Code.INVALID_LEVEL)
    changes |= {name: changes[name].upper() for name in (LEVEL, POLICY) if changes.get(name)}
    refuse(unsupported(body | changes), Code.INVALID_LEVEL)
    if not changes or changes.get(LEVEL) not in (None, *LEVELS):
        text = f"Invalid compatibility level. Valid values are {', '.join(LEVELS)}."
        raise RegistryError(Code.INVALID_LEVEL, text)
    return changes


def mode(body: Json) -> str:
    """Return the `mode` field of a request body, such as `READONLY`, in upper case.

    Raises `INVALID_MODE` if the field is missing or is not a known mode.
    """
    refuse({**body, "mode": None, "subject": None}, Code.INVALID_MODE)
    name = (_field(body, "mode", str, Code.INVALID_MODE) or "").upper()
    if name not in MODES:
        raise RegistryError(
            Code.INVALID_MODE, f"Invalid mode. Valid values are {', '.join(MODES)}."
        )
    return name


def _field[T](body: Json, name: str, kind: type[T], code: Code = Code.INVALID_SCHEMA) -> T | None:
    value = body.get(name)
    if value is not None and type(value) is not kind:
        raise RegistryError(code, f"The field '{name}' must be {_TYPE_NAMES[kind]}")
    return value


def _number(body: Json, name: str, code: Code) -> int | None:
    """Return the schema id or version number in the field `name` of a request body.

    Return None if the field is absent, 0 or -1. Clients send those values to let the registry
    choose the number.
    """
    number = _field(body, name, int, code) or 0
    if not LATEST <= number <= NUMBER_MAX:
        raise RegistryError(code, f"The field '{name}' must be between 1 and {NUMBER_MAX}")
    return number if number > 0 else None


def _reference(fields: object) -> Reference:
    if isinstance(fields, dict):
        name, subject = _field(fields, "name", str), _field(fields, "subject", str)
        version = _field(fields, "version", int)
        if name and subject and version is not None:
            return Reference(name, subject, version)
    text = "Invalid schema: each reference must have a name, a subject and a version"
    raise RegistryError(Code.INVALID_SCHEMA, text)


def _metadata(body: Json, name: str) -> Json | None:
    metadata = _contract(body, name, Code.INVALID_SCHEMA)
    if metadata is None:
        return None
    properties = _field(metadata, "properties", dict) or {}
    lists = [*(_field(metadata, "tags", dict) or {}).values(), metadata.get("sensitive", [])]
    has_lists = all(type(each) is list and all(type(s) is str for s in each) for each in lists)
    if not has_lists or any(isinstance(each, dict | list) for each in properties.values()):
        text = (
            f"In '{name}', 'sensitive' and each value in 'tags' must be lists of strings, and "
            "each value in 'properties' must be a string"
        )
        raise RegistryError(Code.INVALID_SCHEMA, text)
    if not properties:
        return metadata
    # Clients decode properties as strings, so a number or a boolean must not be returned to them.
    texts = {
        key: each if type(each) is str else json.dumps(each) for key, each in properties.items()
    }
    return {**metadata, "properties": texts}


def _rule_set(body: Json, name: str) -> Json | None:
    code = Code.INVALID_RULE_SET
    rule_set = _contract(body, name, code)
    for kind in RULE_LISTS:
        rules = _field(rule_set or {}, kind, list, code) or []
        names = {_field(each, "name", str, code) for each in rules if isinstance(each, dict)}
        if len(names - {None, ""}) < len(rules):
            raise RegistryError(code, f"Each rule in '{kind}' must have a unique name")
    return rule_set


def _contract(body: Json, name: str, code: Code) -> Json | None:
    """Return the metadata or the rule set in the field `name` of a request body.

    Nested fields that are null are removed, because clients send null for fields that they do not
    use.
    """

    def cleaned(value: Any, depth: int) -> Any:
        if depth > _CONTRACT_MAX_DEPTH:
            raise RegistryError(code, f"The field '{name}' is nested too deeply")
        if isinstance(value, dict):
            return {
                key: cleaned(each, depth + 1) for key, each in value.items() if each is not None
            }
        return [cleaned(each, depth + 1) for each in value] if isinstance(value, list) else value

    document: Json | None = cleaned(_field(body, name, dict, code), 0)
    if len(canonical(document)) > CONTRACT_MAX_CHARACTERS:
        text = f"The field '{name}' has more than {CONTRACT_MAX_CHARACTERS} characters"
        raise RegistryError(Code.SCHEMA_TOO_LARGE, text)
    return document
