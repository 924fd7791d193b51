"""Escapes text from clients so that it is safe to write to a log or a terminal."""


def printable(text: str) -> str:
    r"""Replace unprintable characters with Python escapes such as `\n`, `\x1b` and `\u202e`.

    This covers control characters, format characters (bidirectional and zero-width), line
    separators, unusual spaces, lone surrogates and unassigned code points.
    """
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)
