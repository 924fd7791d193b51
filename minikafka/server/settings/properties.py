"""Parses a node's properties file, with errors that name the broker's settings."""

from minikafka.server.settings.broker import find_setting, unprefixed
from minikafka.text import properties


def parse_properties(text: str) -> dict[str, str]:
    """Parse the text of a properties file into a dict, or raise PropertiesError."""
    return properties.parse_properties(text, lambda key: find_setting(unprefixed(key)) is not None)
