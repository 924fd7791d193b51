"""Formats exceptions, even while the process has no free file descriptor."""

from traceback import format_exception, walk_tb


def traceback_text(error: BaseException) -> str:
    """Return an exception's traceback, without a final line break.

    The module `traceback` imports others only when it first needs them. If that fails, the text
    lacks the source lines and the exception's causes.
    """
    try:
        return "".join(format_exception(error)).removesuffix("\n")
    except OSError, ImportError:  # An extension module that cannot be opened raises the latter.
        places = (
            f'  File "{frame.f_code.co_filename}", line {line}, in {frame.f_code.co_name}'
            for frame, line in walk_tb(error.__traceback__)
        )
        heading = "Traceback (most recent call last):"
        return "\n".join((heading, *places, f"{type(error).__qualname__}: {error}"))
