"""Tells the address book which listener has which address when a controller registers."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.server.metadata.broker_image import ControllerImage
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.raft_core.addresses import AddressBook


class RegistrationWatcher:
    """Passes on the controller registrations that are committed after this node has caught up.

    Earlier registrations may be older than this node's settings, so they are left out.
    """

    def __init__(self, addresses: AddressBook, has_caught_up: Callable[[], bool]) -> None:
        self._addresses = addresses
        self._has_caught_up = has_caught_up
        self._known: dict[int, ControllerImage] | None = None

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        known = self._known
        if image.controllers == known or not self._has_caught_up():
            return
        self._known = dict(image.controllers)
        for node_id, registration in image.controllers.items():
            if known is not None and registration != known.get(node_id):
                endpoints = [(each.name, each.host, each.port) for each in registration.endpoints]
                self._addresses.registered(node_id, endpoints)
