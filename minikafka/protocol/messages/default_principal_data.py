"""The schema of the client's principal that a broker includes when it forwards a request in an
Envelope.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import Bool, Message, String, ignorable, tag


class DefaultPrincipalData(Message, versions=(0, 0), flexible=0):
    type: String = ""
    name: String = ""
    token_authenticated: Bool = False
    # Only minikafka has this field, with which a controller recognizes a user that it has deleted.
    scram_authenticated: Annotated[Bool, tag(7900, 0), ignorable] = False
