"""The `setting()` function, which declares a configuration key with all of its properties.

A declaration is a class attribute of a subclass of `Declared`, and is a non-data descriptor. On the
class, the attribute is the `Setting` object. On an instance, the parsed value of the same name
hides it, so reading a setting on a hot path is a plain attribute access.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, ClassVar, Literal, cast, overload

from minikafka.server.settings.kinds import LIST_TYPE, Kind, java_list, parse_list

#: The level at which a broker key can be changed at run time (KIP-226). A key without one needs a
#: restart.
Dynamic = Literal["per-broker", "cluster-wide"]


class SettingError(ValueError):
    """A setting has an invalid value. `str()` of the exception is the message for the client or
    operator.
    """

    #: The protocol's error code, INVALID_CONFIG.
    error_code: ClassVar[int] = 40

    def __init__(self, key: str, value: str | None, allowed: str, text: str | None = None) -> None:
        shown = "null" if value is None else value
        super().__init__(text or f"Invalid value {shown} for configuration {key}: {allowed}")
        self.key = key
        self.value = value
        self.allowed = allowed


class SettingRequestError(SettingError):
    """A request to change settings is invalid. It is reported as INVALID_REQUEST."""

    error_code: ClassVar[int] = 42


class Setting[T]:
    """The declaration of one configuration key.

    The function `setting()` creates instances, and its docstring describes the attributes.
    """

    __slots__ = (
        "acted_upon",
        "allow_empty",
        "allow_empty_elements",
        "at_least",
        "at_most",
        "attribute",
        "check",
        "default",
        "doc",
        "dynamic",
        "internal",
        "key",
        "kind",
        "one_of",
        "relied_upon",
        "required",
        "sensitive",
        "synonyms",
    )

    key: str
    attribute: str
    default: Any
    kind: Kind[Any]
    doc: str
    at_least: float | None
    at_most: float | None
    one_of: tuple[str, ...] | None
    check: Callable[[Any], str | None] | None
    dynamic: Dynamic | None
    sensitive: bool
    synonyms: tuple[str, ...]
    required: bool
    internal: bool
    acted_upon: bool
    relied_upon: bool
    allow_empty: bool
    allow_empty_elements: bool

    def __set_name__(self, owner: type, name: str) -> None:
        assert name == self.attribute, f"{name} should be called {self.attribute}"

    @overload
    def __get__(self, instance: None, owner: type) -> Setting[T]: ...
    @overload
    def __get__(self, instance: object, owner: type) -> T: ...
    def __get__(self, instance: object | None, owner: type) -> Setting[T] | T:
        if instance is None:
            return self
        raise AttributeError(f"{self.attribute} has not been given a value")

    def __repr__(self) -> str:
        return f"Setting({self.key})"

    def parse(self, text: str) -> T:
        """Parse and validate a string as a value of this setting.

        Raises SettingError if the value is invalid.
        """
        try:
            if self.kind.config_type == LIST_TYPE:
                self._require_whole_list(text)
            value = self.kind.parse(text)
        except ValueError as error:
            if isinstance(error, SettingError):
                raise
            raise SettingError(self.key, text, str(error)) from None
        self._require_bounds(value, text)
        if self.one_of is not None:
            self._require_choice(value)
        if self.check is not None and (reason := self.check(value)) is not None:
            shown = java_list(value) if isinstance(value, tuple) else text.strip()
            raise SettingError(self.key, shown, reason)
        parsed: T = value
        return parsed

    def accepts(self, text: str) -> bool:
        """Return whether `text` is a valid value for this setting.

        A stored value can be invalid if a newer version of minikafka wrote it.
        """
        try:
            self.parse(text)
        except SettingError:
            return False
        return True

    def stored_in(self, configs: Mapping[str, str]) -> T | None:
        """Return this setting's value in stored configs, or None if it is absent or invalid.

        The metadata holds the text as the client sent it, so no other parser may read it. For
        example, `int` refuses some of the white space that validation has ignored.
        """
        text = configs.get(self.key)
        try:
            return None if text is None else self.parse(text)
        except SettingError:
            return None

    def _require_whole_list(self, text: str) -> None:
        words = parse_list(text)
        if not words and not self.allow_empty:
            allowed = java_list(self.one_of) if self.one_of else "any non-empty value"
            whole = f"Configuration '{self.key}' must not be empty. Valid values include: {allowed}"
            raise SettingError(self.key, text, allowed, whole)
        if "" in words and not self.allow_empty_elements:
            whole = f"Configuration '{self.key}' values must not be empty."
            raise SettingError(self.key, text, "values that are not empty", whole)

    def _require_bounds(self, value: Any, text: str) -> None:
        if self.at_least is not None and value < self.at_least:
            raise SettingError(self.key, text.strip(), f"Value must be at least {self.at_least}")
        if self.at_most is not None and value > self.at_most:
            raise SettingError(self.key, text.strip(), f"Value must be no more than {self.at_most}")

    def _require_choice(self, value: Any) -> None:
        assert self.one_of is not None
        for word in value if isinstance(value, tuple | frozenset) else (value,):
            if word not in self.one_of:
                reason = f"String must be one of: {', '.join(self.one_of)}"
                raise SettingError(self.key, word, reason)

    def text(self, value: T | None) -> str | None:
        """Format a parsed value of this setting as DescribeConfigs shows it."""
        return None if value is None else self.kind.text(value)

    def normal(self, text: str) -> str | None:
        """Normalize the text of a setting's value for DescribeConfigs: trim it, and format numbers
        and booleans as Java does.
        """
        if self.kind.config_type == LIST_TYPE:
            return ",".join(parse_list(text))
        try:
            return self.kind.text(self.kind.parse(text))
        except ValueError:
            return text  # A newer version has stored this value.

    @property
    def default_text(self) -> str | None:
        """The default value as DescribeConfigs shows it, or None if the key is unset by default."""
        return self.text(self.default)


def setting[T](
    key: str,
    default: T,
    *,
    kind: Kind[T],
    doc: str,
    at_least: float | None = None,
    at_most: float | None = None,
    one_of: tuple[str, ...] | None = None,
    check: Callable[[T], str | None] | None = None,
    dynamic: Dynamic | None = None,
    sensitive: bool = False,
    synonyms: tuple[str, ...] = (),
    required: bool = False,
    internal: bool = False,
    acted_upon: bool = True,
    relied_upon: bool = False,
    allow_empty: bool = True,
    allow_empty_elements: bool = False,
) -> Setting[T]:
    """Declare a configuration key.

    Args:
        key: The name of the key.
        default: The value if the key is not set.
        kind: The value type.
        doc: The description for docs/reference/configuration.md and for DescribeConfigs.
        at_least: The minimum value.
        at_most: The maximum value.
        one_of: The allowed values, or the allowed elements of a list.
        check: A function that returns the reason why a value is invalid, or None if it is valid.
        dynamic: The level at which the key can be changed at run time, if it can.
        sensitive: Whether DescribeConfigs hides the value.
        synonyms: The keys that supply the value if this key is not set, in order of precedence.
            These are broker keys for a topic key, and keys with coarser units for a broker key.
        required: Whether the reference marks the key as required.
        internal: Whether DescribeConfigs lists the key only if it has been set.
        acted_upon: False if the key is validated and described, but has no effect in minikafka.
        relied_upon: Whether a node warns at startup if this ineffective key has a non-default
            value.
        allow_empty: False if a list must have at least one element.
        allow_empty_elements: Whether a list may have superfluous commas.
    """
    declaration: Setting[T] = Setting()
    declaration.key = key
    declaration.attribute = key.replace(".", "_")
    declaration.default = default
    declaration.kind = kind
    declaration.doc = doc
    declaration.at_least = at_least
    declaration.at_most = at_most
    declaration.one_of = one_of
    declaration.check = check
    declaration.dynamic = dynamic
    declaration.sensitive = sensitive
    declaration.synonyms = synonyms
    declaration.required = required
    declaration.internal = internal
    declaration.acted_upon = acted_upon
    declaration.relied_upon = relied_upon
    declaration.allow_empty = allow_empty
    declaration.allow_empty_elements = allow_empty_elements
    return declaration


def optional[T](key: str, *, kind: Kind[T], **rest: Any) -> Setting[T | None]:
    """Declare a setting whose value is None if it is not configured."""
    return setting(key, None, kind=cast(Kind[T | None], kind), **rest)


def filled[T](key: str, *, kind: Kind[T], **rest: Any) -> Setting[T]:
    """Declare a setting that has no fixed default. If it is not set, its value is computed from
    other settings, so the value is never None.
    """
    return setting(key, cast(T, None), kind=kind, **rest)


def one_of_any_case(*choices: str) -> Callable[[str], str | None]:
    """Return a validator for a setting whose value must be one of the uppercase `choices`, in any
    letter case. The validator returns an error message, or None if the value is valid.
    """

    def reason(word: str) -> str | None:
        if word.upper() in choices:
            return None
        return f"String must be one of (case insensitive): {', '.join(choices)}"

    return reason


class Declared:
    """The base class for a group of setting declarations. An instance holds a value for each of
    them.
    """

    #: The declarations of this class and its base classes by key, in declaration order.
    declarations: ClassVar[dict[str, Setting[Any]]] = {}

    def __init_subclass__(cls) -> None:
        found: dict[str, Setting[Any]] = {}
        for owner in reversed(cls.__mro__):
            found.update((s.key, s) for s in vars(owner).values() if type(s) is Setting)
        cls.declarations = found

    def _assign(self, values: dict[str, Any]) -> None:
        """Set the values of the settings from a dict that is keyed by attribute name."""
        self.__dict__.update(values)

    def values(self) -> Iterator[tuple[Setting[Any], Any]]:
        """Iterate over (declaration, value) for all settings of this instance."""
        held = self.__dict__
        return ((s, held[s.attribute]) for s in type(self).declarations.values())
