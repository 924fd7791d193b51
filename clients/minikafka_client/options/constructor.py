"""Lets the constructors of the clients accept the option names of other Kafka clients."""

from collections.abc import Callable, Mapping
from functools import wraps
from typing import Any, Literal, cast

from minikafka_client.config import CallOptions, ConnectionOptions
lazy from minikafka_client.options.translation import translate_call  # Few programs need it.


def native_options(init: Callable[..., None]) -> frozenset[str]:
    """Return the option names that a consumer's `__init__` accepts without translation."""
    keywords = getattr(init, "__wrapped__", init).__kwdefaults__ or ()
    return frozenset({"bootstrap", *keywords, *CallOptions.__annotations__})


def accepts_aliases[F: Callable[..., None]](
    role: Literal["producer", "consumer", "share consumer", "admin"],
) -> Callable[[F], F]:
    """Return a decorator that makes a client's `__init__` accept other clients' option names.

    The decorated constructor also accepts a mapping of options instead of `bootstrap`. An option
    that cannot be translated raises ConfigError. Type checkers see the original signature.
    """
    shared = ConnectionOptions if role == "producer" else CallOptions

    def decorate(init: F) -> F:
        native = frozenset({"bootstrap", *(init.__kwdefaults__ or ()), *shared.__annotations__})

        @wraps(init)
        def construct(self: object, /, *arguments: Any, **options: Any) -> None:
            has_mapping = bool(arguments) and isinstance(arguments[0], Mapping)
            if has_mapping or not options.keys() <= native:
                arguments, options = translate_call(role, native, arguments, options)
            init(self, *arguments, **options)

        return cast("F", construct)

    return decorate
