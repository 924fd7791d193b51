"""Starts a broker with a TLS listener and temporary certificates."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from minikafka.experiments.experiment import Options
from minikafka.experiments.lab.target import Target, open_target

CAN_MAKE_KEYS: Final = find_spec("cryptography") is not None


@asynccontextmanager
async def open_tls_target() -> AsyncIterator[Target]:
    """Start one broker that requires TLS. Call this only if `CAN_MAKE_KEYS` is true."""
    with TemporaryDirectory(prefix="minikafka-bench-") as directory:
        trusted, own = _write_keys(directory)
        settings = {
            # `minikafka up` always names the client listener PLAINTEXT, whatever its protocol is.
            "listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT",
            "ssl.keystore.location": str(own),
            "ssl.truststore.location": str(trusted),
        }
        options = Options(client_options={"security_protocol": "SSL", "ssl_cafile": trusted})
        async with open_target(options, settings=settings) as target:
            yield target


def _write_keys(directory: str) -> tuple[Path, Path]:
    """Write a CA certificate, and the broker's key with its certificate. Return both paths."""
    from minikafka.testing.security.authority import Authority  # noqa: PLC0415  # It needs an extra.

    authority, trusted, own = Authority(), Path(directory, "ca.pem"), Path(directory, "key.pem")
    trusted.write_bytes(authority.certificate)
    own.write_bytes(authority.issue("broker", ["127.0.0.1"]))
    return trusted, own
