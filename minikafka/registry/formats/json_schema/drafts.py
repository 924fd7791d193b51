"""Determines which keywords each JSON Schema draft supports, and validates a schema's keywords
against the meta-schema of its draft.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from minikafka.regex.errors import PatternError
from minikafka.regex.syntax import parse
from minikafka.registry.formats import json_text
from minikafka.registry.formats.limits import Budget
from minikafka.registry.formats.schema import InvalidSchemaError
from minikafka_client.schema_registry.json_dialect import VALIDATORS, python_pattern

_COMPANIONS: Final = {
    "then": "if",
    "else": "if",
    "exclusiveMinimum": "minimum",
    "exclusiveMaximum": "maximum",
    "minContains": "unevaluatedItems",
    "maxContains": "unevaluatedItems",
}
"""Maps each keyword that the `jsonschema` library does not list to a listed keyword that exists in
the same drafts.
"""
_ANY_STRING: Final = ("title", "description", "$ref", "$id", "pattern", "format")
_STEPS_PER_VALIDATION: Final = 100
_UNBALANCED: Final = ("missing ", "unexpected )", "trailing backslash")
"""The errors that make a pattern invalid, unless the SDK's serializers can use it. The parser
implements RE2, so it also reports other errors for valid ECMAScript patterns, such as a lookahead.
"""
_UNICODE_PROPERTY: Final = re.compile(r"\\[pP]\{[^}]*\}")

_ONE_SCHEMA: Final = (
    *("additionalProperties", "unevaluatedProperties", "propertyNames", "not", "if", "then"),
    *("else", "items", "additionalItems", "unevaluatedItems", "contains"),
)
_SCHEMA_LISTS: Final = ("allOf", "anyOf", "oneOf", "items", "prefixItems")
_SCHEMA_MAPS: Final = ("properties", "patternProperties", "dependentSchemas", "dependencies")
_DEFINITIONS: Final = ("definitions", "$defs")
_ANNOTATIONS: Final = (*_DEFINITIONS, "$schema", "$id", "$anchor", "title", "description")


def has_effect(keyword: str, draft: int) -> bool:
    return _COMPANIONS.get(keyword, keyword) in VALIDATORS[draft].VALIDATORS


def subschemas(keywords: Mapping[str, Any], draft: int) -> Iterator[tuple[str, Any]]:
    """Yield the schemas that are directly inside a valid schema, with their relative paths."""
    for keyword, value in keywords.items():
        if not has_effect(keyword, draft) and keyword not in _DEFINITIONS:
            continue
        if keyword in _SCHEMA_LISTS and isinstance(value, list):
            yield from ((f"{keyword}/{index}", item) for index, item in enumerate(value))
        elif keyword in _ONE_SCHEMA:
            yield keyword, value
        elif keyword in (*_SCHEMA_MAPS, *_DEFINITIONS) and isinstance(value, dict):
            for name, item in value.items():
                if keyword != "dependencies" or not isinstance(item, list):
                    yield f"{keyword}/{name}", item


class KeywordValidator:
    """Validates the keywords of one schema object at a time, without descending into nested
    schemas.

    Passing a whole document to the `jsonschema` library would be too expensive. It uses a dozen
    stack frames for each level of nesting, and takes quadratic time to find duplicates in a list of
    objects.
    """

    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._problems: dict[tuple[int, str], dict[str, str]] = {}

    def valid_keywords(
        self, schema: Mapping[str, Any], draft: int, location: str, *, strict: bool
    ) -> dict[str, Any]:
        """Return a copy of `schema` without its invalid keywords.

        If `strict` is true, an invalid keyword raises `InvalidSchemaError` instead.
        """
        known = (k for k in schema if has_effect(k, draft) or k in _ANNOTATIONS)
        outline = {keyword: _outline(keyword, schema[keyword]) for keyword in known}
        key = (draft, json_text.dump(outline))
        if key not in self._problems:
            self._budget.spend(_STEPS_PER_VALIDATION)
            validator = VALIDATORS[draft](VALIDATORS[draft].META_SCHEMA)
            self._problems[key] = {
                str(error.path[0]) if error.path else "": error.message
                for error in validator.iter_errors(outline)
            }
        problems = self._problems[key] | (self._pattern_problems(schema) if strict else {})
        if strict and problems:
            keyword, message = next(iter(problems.items()))
            raise InvalidSchemaError(f"The schema is invalid at {location}/{keyword}: {message}.")
        return {keyword: value for keyword, value in schema.items() if keyword not in problems}

    def _pattern_problems(self, schema: Mapping[str, Any]) -> dict[str, str]:
        patterns = [("pattern", schema.get("pattern"))]
        if isinstance(names := schema.get("patternProperties"), dict):
            patterns += [("patternProperties", pattern) for pattern in names]
        for keyword, pattern in patterns:
            if isinstance(pattern, str):
                self._budget.spend(len(pattern))
                try:
                    parse(pattern)
                except PatternError as error:
                    if error.reason.startswith(_UNBALANCED) and not self._is_usable(pattern):
                        return {keyword: str(error)}
        return {}

    def _is_usable(self, pattern: str) -> bool:
        self._budget.spend(_STEPS_PER_VALIDATION * len(pattern))
        try:
            # A property expands to thousands of ranges, which do not matter for the syntax.
            python_pattern(_UNICODE_PROPERTY.sub(r"\\d", pattern))
        except ValueError:
            return False
        return True


def _outline(keyword: str, value: Any) -> Any:
    """Return a simplified form of a keyword's value that keeps only what validation depends on.

    For example, every `title` string becomes "". Most schemas then look alike, so their validation
    results can be cached.
    """
    if keyword == "const" or (keyword in _ANY_STRING and isinstance(value, str)):
        return ""
    if keyword.startswith(("min", "max", "exclusive")) and type(value) is int and value > 0:
        return 1
    is_list_of_strings = isinstance(value, list) and all(isinstance(each, str) for each in value)
    if keyword in ("required", "enum") and is_list_of_strings:
        return [""]  # Draft 4 forbids an empty `required`, but generators write it.
    if keyword in ("dependencies", "dependentRequired") and isinstance(value, dict):
        return {name: _outline("required", item) for name, item in value.items()}
    if isinstance(value, list):
        others: list[Any] = [
            {} if isinstance(v, dict) else v for v in value if not isinstance(v, str)
        ]
        return others[:1] or list(dict.fromkeys(value))
    return {} if isinstance(value, dict) else value
