"""Closes the connections of a user whose last SCRAM credential has been deleted.

Controller listeners are spared, so that a node's user can be created again after a mistake. So is
the connection that has asked for the deletion, so that an administrator can replace its own user.

Each metadata record that removes a last credential counts, even if the user exists again when the
broker catches up. A snapshot has no such records, so there, a user counts as deleted if it has kept
none of its credentials.
"""

from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.image import MetadataImage
from minikafka.server.network.listeners import Listeners


def disconnect_deleted_users(
    listeners: Listeners, image: MetadataImage, delta: MetadataDelta
) -> None:
    if not delta.security_changed:
        return
    for connection in list(listeners.connections):
        principal = connection.principal
        is_deleted = str(principal) in delta.deleted_users
        # A connection does not know its token, so holders of the owner's other tokens reconnect.
        is_revoked = principal.token_authenticated and str(principal) in delta.revoked_token_owners
        if (mechanism := connection.own_deletion) is not None:
            if is_deleted or (principal.name, mechanism) not in image.scram_credentials:
                connection.own_deletion = None
        elif connection.security.sasl is not None and (is_deleted or is_revoked):
            connection.close("its user, or the requester of a token of that user, was deleted")
