"""Schemas of the SaslHandshake API (key 17), which selects the SASL mechanism of a connection.

Version 1 is followed by SaslAuthenticate requests instead of raw SASL messages.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int16, Message, String


class SaslHandshakeRequest(Message, api_key=17, versions=(0, 1)):
    mechanism: String = ""


class SaslHandshakeResponse(Message, api_key=17, versions=(0, 1)):
    error_code: Int16 = 0
    mechanisms: list[String] = FRESH
