"""Translates the options of other Kafka clients, or explains what to use instead."""

from collections.abc import Collection, Mapping
from difflib import get_close_matches
from typing import Any

from minikafka_client.errors import ConfigError, UnknownOption
from minikafka_client.options.aliases import CONVERTED, OF_SHARE_CONSUMERS, REFUSED, RENAMED
from minikafka_client.options.values import parser_of


def translate_call(
    role: str, native: Collection[str], arguments: tuple[Any, ...], options: Mapping[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Return a constructor's positional and keyword arguments with the SDK's option names.

    If the bootstrap servers are among the options, all positional arguments are topics, as in
    aiokafka and kafka-python. Raise ConfigError for an unknown or invalid option.
    """
    has_mapping = bool(arguments) and isinstance(arguments[0], Mapping)
    if has_mapping:
        options, arguments = {**arguments[0], **options}, arguments[1:]
    translated = translate(role, native, options)
    if "bootstrap" in translated:
        if arguments and (not role.endswith("consumer") or ":" in str(arguments[0])):
            raise ConfigError("the bootstrap servers are given twice")
        arguments = (translated.pop("bootstrap"), *arguments)
    elif has_mapping or not arguments:
        raise ConfigError(
            "no bootstrap server was given: pass 'host:port' as the first argument, or set "
            "bootstrap.servers"
        )
    return arguments, translated


def translate(role: str, native: Collection[str], options: Mapping[str, Any]) -> dict[str, Any]:
    """Translate the names of `options` to the SDK's own option names, which `native` lists.

    Raise ConfigError for an option that cannot be translated.
    """
    translated: dict[str, Any] = {}
    sources: dict[str, str] = {}
    for given, given_value in options.items():
        for name, value in _translate_one(role, native, given, given_value).items():
            if name in translated and translated[name] != value:
                if name != "auto_commit_ms" or None not in (value, translated[name]):
                    raise ConfigError(f"{sources[name]} and {given} both set {name}: keep one")
                value = None  # `enable.auto.commit=false` overrides the commit interval.
            translated[name], sources[name] = value, given
    return translated


def _translate_one(role: str, native: Collection[str], given: str, value: Any) -> Mapping[str, Any]:
    name = str(given).replace(".", "_")
    if role == "share consumer":
        name = OF_SHARE_CONSUMERS.get(name, name)
    if name not in native and name not in RENAMED and name not in CONVERTED:
        raise UnknownOption(_refusal(role, native, given, name))
    try:
        if name in CONVERTED and name not in native:
            result = CONVERTED[name](value)
        else:
            name = name if name in native else RENAMED[name]
            result = {name: parser_of(name)(value) if isinstance(value, str) else value}
    except (ValueError, TypeError) as error:
        raise ConfigError(f"{given}: {error}") from None
    if any(each not in native for each in result):
        raise UnknownOption(f"{given} is not an option of the {role}: leave it out")
    return result


def _refusal(role: str, native: Collection[str], given: str, name: str) -> str:
    text = f"{given} is not an option of the {role}"
    if name in REFUSED:
        return f"{text}: {REFUSED[name]}"
    aliases = [alias for alias, target in RENAMED.items() if target in native]
    for close in get_close_matches(name, [*native, *aliases, *CONVERTED], n=1, cutoff=0.8):
        return f"{text}: did you mean {RENAMED.get(close, close)}?"
    return f"{text}, which takes {', '.join(sorted(native))}"
