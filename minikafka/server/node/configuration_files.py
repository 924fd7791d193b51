"""Reads configuration files in any of the text encodings that editors and shells produce."""

from minikafka.server.settings.properties import PropertiesError, parse_properties
from minikafka.server.settings.text_file import TextFileError, decode_text


def read_text(path: str) -> str:
    """Return the text of the file at `path`.

    Raises `TextFileError` if it is not a text file, and `OSError` if it cannot be read.
    """
    with open(path, "rb") as file:  # noqa: PTH123  # Importing pathlib would add 4 ms to startup.
        content = file.read()
    try:
        return decode_text(content)
    except TextFileError as error:
        raise TextFileError(f"{path}: {error}") from None


def read_properties(path: str) -> dict[str, str]:
    """Return the keys and values in a properties file, detecting its encoding automatically.

    Raises `TextFileError` if the file is malformed, and `OSError` if it cannot be read.
    """
    text = read_text(path)
    try:
        return parse_properties(text)
    except PropertiesError as error:
        raise PropertiesError(f"{path}: {error}") from None
