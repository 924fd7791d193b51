"""Builds the installation hint that is shown when the packages of an optional extra are missing.

minikafka is not on a package index, so installing `minikafka[...]` would fail or fetch an unrelated
package. The hint therefore names the required packages directly.
"""

from typing import Final

_COMPRESSION: Final = ("cramjam>=2.9", "lz4>=4.3")
_SECURITY: Final = ("cryptography>=43", "pyjwt>=2.10")
_HTTP: Final = "aiohttp>=3.10"

REQUIREMENTS: Final = {
    "compression": _COMPRESSION,
    "schema-registry": (_HTTP,),
    "avro": (_HTTP, "fastavro>=1.9"),
    "json-schema": (_HTTP, "jsonschema>=4.18"),
    "protobuf": (_HTTP, "protobuf>=4.25"),
    "opentelemetry": ("opentelemetry-api>=1.20",),
    "security": _SECURITY,
    "console": (_HTTP,),
    "bench": (
        *_COMPRESSION,
        *_SECURITY,
        "matplotlib>=3.9",
        "py-spy>=0.4; platform_system == 'Linux'",
    ),
}
"""The requirements of each extra. A test checks that they match pyproject.toml."""


def install_hint(extra: str) -> str:
    """Return the name of an extra and the command that installs it, to follow the word "needs"."""
    quoted = " ".join(f'"{requirement}"' for requirement in REQUIREMENTS[extra])
    return f"the extra minikafka[{extra}]: pip install {quoted}"
