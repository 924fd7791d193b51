"""Declares the setting that limits the number of array elements in one request."""

from typing import Final

from minikafka.server.settings.declare import Declared, setting
from minikafka.server.settings.kinds import INT

DEFAULT_MAX_REQUEST_ELEMENTS: Final = 350_000
"""Enough for an OffsetFetch request for 100,000 groups that each name a topic and a partition."""


class RequestSettings(Declared):
    """The limits on the contents of a request."""

    minikafka_max_request_elements = setting(
        "minikafka.max.request.elements",
        DEFAULT_MAX_REQUEST_ELEMENTS,
        kind=INT,
        at_least=20_000,
        internal=True,
        doc="The maximum number of elements, such as topics, partitions and groups, in all arrays "
        "of one request together. The node closes the connection of a client that sends more.",
    )
