"""Reformats JSON documents without parsing them into Python values, which would round numbers and
drop duplicate keys.
"""

import json
import re
from typing import Final

_TOKEN: Final = re.compile(
    r'"[^"\\]*+(?:\\.[^"\\]*+)*+"|\{\s*+\}|\[\s*+\]|[{}\[\],:]|[^\s{}\[\],:]+'
)
_ESCAPES: Final = re.compile(r"\\(?:u[0-9a-fA-F]{4}(?:\\u[0-9a-fA-F]{4})*+|[\\/])")
# The hooks discard the parsed values to save memory.
_CHECKER: Final = json.JSONDecoder(parse_int=len, parse_float=len, object_pairs_hook=len)
_READER: Final = json.JSONDecoder()
_WRITER: Final = json.JSONEncoder(ensure_ascii=False)


def check_json(text: str) -> None:
    """Raise ValueError if `text` is not valid JSON or is nested too deeply. For a syntax error, the
    message gives the line and the column.
    """
    try:
        _CHECKER.decode(text)
    except json.JSONDecodeError as error:
        where = f"line {error.lineno}, column {error.colno}"
        raise ValueError(f"the text is not valid JSON at {where}: {error.msg}") from None
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None


def compact(document: str) -> str:
    """Remove the white space between the tokens of a valid JSON document."""
    return "".join(map(_tight, _TOKEN.findall(document)))


def indented(document: str, characters: int) -> str:
    """Pretty-print a valid JSON document, with Unicode escapes replaced by their characters.

    The output is cut off as soon as its length exceeds `characters`.
    """
    pieces: list[str] = []
    depth = length = 0
    for token in _TOKEN.finditer(document):
        # An escaped character takes at most 12 characters.
        text = unescaped(_tight(token[0])[: 12 * (characters + 2)])
        depth += (text in ("{", "[")) - (text in ("}", "]"))
        line = "\n" + "  " * depth
        laid_out = {"{": "{" + line, "[": "[" + line, ",": "," + line, ":": ": "}.get(text, text)
        pieces.append(line + text if text in ("}", "]") else laid_out)
        length += len(pieces[-1])
        if length > characters:
            break
    return "".join(pieces)


def unescaped(document: str) -> str:
    r"""Replace escapes such as `\u00fc` with their characters, wherever JSON allows that."""
    return _ESCAPES.sub(_characters, document) if "\\" in document else document


def _characters(escapes: re.Match[str]) -> str:
    text = _WRITER.encode(_READER.raw_decode(f'"{escapes[0]}"')[0])[1:-1]
    # Half of a surrogate pair is not a character, so it stays escaped.
    return text.encode(errors="backslashreplace").decode()


def _tight(token: str) -> str:
    return token[0] + token[-1] if token[0] in "{[" and len(token) > 2 else token
