"""The validator classes of `jsonschema`, changed so that a schema's patterns cannot freeze them.

`jsonschema` has no option for the regular expression engine, and calls `re.search` for `pattern`,
`patternProperties`, `additionalProperties` and `unevaluatedProperties`. The classes here use copies
of its functions in which the name `re` stands for a safe search. That avoids implementing those
keywords again, and leaves the package unchanged for the application's own validators.
"""

from functools import cache
from types import FunctionType, SimpleNamespace
from typing import Any

from minikafka.regex.python_search import search
from minikafka_client.extras import requires_extra

with requires_extra("json-schema"):
    import attrs
    from jsonschema.validators import extend


@cache
def with_safe_patterns(original: Any) -> Any:
    """Return a replacement for one of `jsonschema`'s validator classes."""
    namespaces: dict[str, dict[str, Any]] = {}
    keywords = {name: _copy(check, namespaces) for name, check in original.VALIDATORS.items()}
    safe: Any = extend(original, keywords)  # type: ignore[no-untyped-call]  # The stub is untyped.
    inherited_evolve = safe.evolve

    def evolve(self: Any, **changes: Any) -> Any:
        evolved = inherited_evolve(self, **changes)
        chosen: Any = type(evolved)
        if chosen is safe:
            return evolved
        # For a subschema with `$schema`, `jsonschema` has switched to its own class of that draft.
        fields = [each for each in attrs.fields(chosen) if each.init]
        arguments = {each.alias: getattr(evolved, each.name) for each in fields}
        return with_safe_patterns(chosen)(**arguments)

    safe.evolve = evolve
    return safe


def _copy(value: Any, namespaces: dict[str, dict[str, Any]]) -> Any:
    """Copy a function of `jsonschema` together with those that it can call. Return any other value
    unchanged. `namespaces` holds the copied global names of each module.
    """
    if not isinstance(value, FunctionType) or not value.__module__.startswith("jsonschema."):
        return value
    if (names := namespaces.get(value.__module__)) is None:
        names = namespaces[value.__module__] = dict(value.__globals__)
        names.update({name: _copy(each, namespaces) for name, each in names.items()})
        names["re"] = SimpleNamespace(search=search)
    copy = FunctionType(value.__code__, names, None, value.__defaults__, value.__closure__)
    copy.__kwdefaults__ = value.__kwdefaults__
    return copy
