"""Text that people have written is read here, whichever editor or shell saved it."""

from minikafka.server.settings.properties import PropertiesError, parse_properties
from minikafka.server.settings.text_file import TextFileError, decode_text


def read_text(path: str) -> str:
    """The text of the file at `path`. TextFileError names it when it is none, or OSError."""
    with open(path, "rb") as file:  # noqa: PTH123  # importing pathlib costs 4 ms of each start
        content = file.read()
    try:
        return decode_text(content)
    except TextFileError as error:
        raise TextFileError(f"{path}: {error}") from None


def read_properties(path: str) -> dict[str, str]:
    """The pairs of the properties file at `path`, in any encoding that tells itself.

    TextFileError names the file and what is wrong with it, OSError when it cannot be read.
    """
    text = read_text(path)
    try:
        return parse_properties(text)
    except PropertiesError as error:
        raise PropertiesError(f"{path}: {error}") from None
