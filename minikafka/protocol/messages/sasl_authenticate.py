"""Schemas of the SaslAuthenticate API (key 36), which carries one step of a SASL authentication
exchange.

Version 1 returns the session lifetime.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import Bytes, Int16, Int64, Message, String, ignorable, since


class SaslAuthenticateRequest(Message, api_key=36, versions=(0, 2), flexible=2):
    auth_bytes: Bytes = b""


class SaslAuthenticateResponse(Message, api_key=36, versions=(0, 2), flexible=2):
    error_code: Int16 = 0
    error_message: String | None = ""
    auth_bytes: Bytes = b""
    # The session's remaining time, within which the client has to authenticate again. 0 means
    # unlimited.
    session_lifetime_ms: Annotated[Int64, since(1), ignorable] = 0
