"""Extracts the names from an X.509 certificate (RFC 5280) and formats them as Java does.

ACLs written for Kafka identify a client by `X500Principal.getName()`. That format is RFC 2253 with
Java's own choice of keywords, escapes and hexadecimal values. This module does not verify
certificates, which is left to OpenSSL.
"""

from typing import Final, NamedTuple

from minikafka.server.security.tls.der import SET, DerError, Element, read_element

_KEYWORDS: Final = {
    "2.5.4.3": "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.1": "UID",
    "0.9.2342.19200300.100.1.25": "DC",
}
_BMP_STRING: Final = 0x1E
#: These are the tags of UTF8String, PrintableString, T61String, IA5String, GeneralString and
#: BMPString.
_STRINGS: Final = frozenset({0x0C, 0x13, 0x14, 0x16, 0x1B, _BMP_STRING})
_ESCAPES: Final = {0: "\\00"} | {ord(special): f"\\{special}" for special in ',=+<>#;"\\'}
_ESCAPED_AT_THE_ENDS: Final = " \r"

_VERSION: Final = 0xA0
_EXTENSIONS: Final = 0xA3
_SUBJECT_ALT_NAME: Final = "2.5.29.17"


class Certificate(NamedTuple):
    """A parsed certificate. `alternative_names` holds its DER-encoded subject alternative names.

    `validity`, `public_key` and `extensions` are left unparsed, because only `expiry` needs them.
    """

    der: bytes
    subject: str
    issuer: str
    alternative_names: frozenset[bytes]
    validity: Element
    public_key: Element
    extensions: Element | None
    serial_number: int

    @property
    def is_root(self) -> bool:
        return self.subject == self.issuer


def read_certificate(der: bytes) -> Certificate:
    """Parse a DER-encoded certificate. Raises `DerError` if it is malformed."""
    match read_element(der).children():
        case [signed, _, _]:
            fields = [field for field in signed.children() if field.tag != _VERSION]
        case _:
            fields = []
    match fields:
        case [serial, _, issuer, validity, subject, public_key, *optional]:
            names = distinguished_name(subject), distinguished_name(issuer)
            extensions = next((each for each in optional if each.tag == _EXTENSIONS), None)
            alternatives = _alternative_names(extensions)
            number = serial.integer()
            return Certificate(der, *names, alternatives, validity, public_key, extensions, number)
        case _:
            raise DerError("not a certificate")


def distinguished_name(name: Element) -> str:
    """Format an X.500 name with its last component first, as in `CN=Doe\\, Jo,O=Shop`.

    Raises `DerError` if the name is malformed.
    """
    parts = ("+".join(map(_attribute, part.children(SET))) for part in reversed(name.children()))
    return ",".join(parts)


def _attribute(attribute: Element) -> str:
    kind, value = attribute.pair()
    oid = kind.oid()
    if oid not in _KEYWORDS or value.tag not in _STRINGS:
        return f"{_KEYWORDS.get(oid, oid)}=#{value.encoded.hex()}"
    text = _text(value).translate(_ESCAPES)
    start = len(text) - len(text.lstrip(_ESCAPED_AT_THE_ENDS))
    end = len(text.rstrip(_ESCAPED_AT_THE_ENDS))
    escaped = (each if start <= index < end else f"\\{each}" for index, each in enumerate(text))
    return f"{_KEYWORDS[oid]}={''.join(escaped)}"


def _text(value: Element) -> str:
    """Decode an ASN.1 string, trying UTF-8 before Latin-1 for the legacy string types.

    Java 17 reads those types as UTF-8 and Java 25 as Latin-1. This function uses whichever does not
    garble the name.
    """
    if value.tag == _BMP_STRING:
        return value.content.decode("utf-16-be", "replace")
    try:
        return value.content.decode()
    except UnicodeDecodeError:
        return value.content.decode("latin-1")


def find_extension(extensions: Element | None, oid: str) -> Element | None:
    """Return the value of an extension of a certificate or a revocation list, if it has one.

    Raises `DerError` if the extensions are malformed.
    """
    for extension in read_element(extensions.content).children() if extensions else ():
        match extension.children():
            case [kind, *_, value] if kind.oid() == oid:
                return read_element(value.content)
    return None


def _alternative_names(extensions: Element | None) -> frozenset[bytes]:
    names = find_extension(extensions, _SUBJECT_ALT_NAME)
    return frozenset(each.encoded for each in names.children()) if names else frozenset()
