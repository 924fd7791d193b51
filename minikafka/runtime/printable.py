"""Text from clients, made safe for a line of a log or a terminal."""


def printable(text: str) -> str:
    r"""Whatever does not show as itself is escaped as in Python: `\n`, `\x1b`, `\u202e`.

    That is control and format characters (bidi, zero width), line separators, odd spaces, lone
    surrogates and what Unicode has not assigned.
    """
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)
