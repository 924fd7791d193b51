"""Random number generators that are seeded by the operating system or by the simulation.

Code that needs randomness receives a `random.Random` as an argument. It must only call `random()`
and `getrandbits()`, because those produce the same sequence from a seed on every Python version,
which keeps simulations reproducible.
"""

from base64 import urlsafe_b64encode
from collections.abc import Callable
from contextvars import ContextVar
from os import urandom
from random import Random
from uuid import UUID

_VERSION_4 = 4 << 76
_VARIANT = 2 << 62
_FREE_BITS = ~((0xF << 76) | (0x3 << 62))


def _system_seed() -> int:
    return int.from_bytes(urandom(32))


NEW_SEED: ContextVar[Callable[[], int]] = ContextVar("new_seed", default=_system_seed)
"""The source of random seeds. The simulation overrides it for each simulated process."""


def random_source() -> Random:
    """Create a random number generator, seeded by the operating system or by the simulation."""
    return Random(NEW_SEED.get()())


def new_nonce() -> str:
    """Return an unpredictable string of up to 64 hex digits.

    The value comes directly from the operating system (or from the simulation in tests), because
    the output of `random.Random` can be predicted.
    """
    return f"{NEW_SEED.get()():x}"


def random_uuid(random: Random) -> UUID:
    """Return a random (version 4) UUID that is valid as a Kafka id.

    Kafka reserves the first hundred ids (0 for none, 1 for the metadata topic or a lost directory,
    2 for a migrating directory). The version bits rule those out. Like Kafka, this function also
    avoids ids whose text form (22 characters of URL-safe base64) starts with `-`, because
    command-line tools would parse them as options.
    """
    while True:
        value = (random.getrandbits(128) & _FREE_BITS) | _VERSION_4 | _VARIANT
        text = urlsafe_b64encode(value.to_bytes(16))
        if not text.startswith(b"-"):
            return UUID(int=value)
