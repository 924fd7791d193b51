"""Passes a user's PEM files to OpenSSL, which cannot read encodings such as UTF-16."""

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext, suppress
from os import PathLike
from pathlib import Path
from ssl import SSLContext

from minikafka.text.text_file import TextFileError, decode_text


def in_utf8(path: str | PathLike[str]) -> AbstractContextManager[str | PathLike[str]]:
    """Provide a path from which a text file can be read once in UTF-8, without a byte order mark.

    It is `path` itself unless the file needs converting, so OpenSSL reports unusable files.
    """
    with suppress(OSError, TextFileError):
        if Path(path).is_file():  # A pipe could not be read a second time.
            content = Path(path).read_bytes()
            if (converted := decode_text(content).encode()) != content:
                from minikafka.runtime.memory_files import as_path  # noqa: PLC0415  # tempfile loads slowly.

                return as_path(converted)
    return nullcontext(path)


def load_certificate(
    context: SSLContext,
    chain: str | PathLike[str],
    key: str | PathLike[str] | None,
    password: str | Callable[[], str],
) -> None:
    """Call `SSLContext.load_cert_chain` with files in any encoding that `decode_text` detects."""
    with in_utf8(chain) as chain_path, in_utf8(key or chain) as key_path:
        context.load_cert_chain(chain_path, key_path, password)
