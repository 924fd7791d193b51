"""Identifies the sender of a request, and lets request handlers check the sender's permissions."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.acls import CLUSTER_NAME, ResourceType
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.principal import ANONYMOUS, KafkaPrincipal
from minikafka.server.security.authorizer.permissions import REPORTED_OPERATIONS, Permission

if TYPE_CHECKING:
    from minikafka.server.security.authorizer.standard_authorizer import StandardAuthorizer


class Caller:
    """The principal and address that sent one request. Without an authorizer, all checks pass.

    In each method, `name` is the resource name, which defaults to the cluster. On a controller that
    has not loaded the ACLs yet, every check raises `NOT_CONTROLLER` unless the caller is a super
    user.
    """

    __slots__ = ("_authorizer", "acl_generation", "host", "principal")

    def __init__(
        self, principal: KafkaPrincipal, host: str, authorizer: StandardAuthorizer | None
    ) -> None:
        self.principal = principal
        self.host = host
        self._authorizer = authorizer
        self.acl_generation = None if authorizer is None else authorizer.image.acls.generation
        """A value that changes whenever any ACL changes, or None if there is no authorizer."""

    def may(self, permission: Permission, name: str = CLUSTER_NAME) -> bool:
        """Return whether the caller has a permission, without logging a denial.

        Use this method to filter lists, or when another permission would also be sufficient.
        """
        authorizer = self._authorizer
        if authorizer is None:
            return True
        allowed = authorizer.operations(self.principal, self.host, permission.resource_type, name)
        return allowed & permission.bit != 0

    def may_on_any(self, permission: Permission) -> bool:
        """Return whether the caller has the given permission on at least one resource of the
        permission's type. The resource does not have to exist.
        """
        authorizer = self._authorizer
        return authorizer is None or authorizer.allows_any(self.principal, self.host, permission)

    def denial(self, permission: Permission, name: str = CLUSTER_NAME) -> KafkaError | None:
        """Return None if the caller has the given permission. Otherwise log the denial and return
        the authorization error.
        """
        authorizer = self._authorizer
        if authorizer is None or permission.bit & authorizer.operations(
            self.principal, self.host, permission.resource_type, name
        ):
            return None
        authorizer.audit.denied(str(self.principal), self.host, permission, name)
        return KafkaError(permission.denial)

    def require(self, permission: Permission, name: str = CLUSTER_NAME) -> None:
        """Raise an authorization error, such as `TOPIC_AUTHORIZATION_FAILED`, if the sender of the
        request lacks `permission` on the named resource.
        """
        if (error := self.denial(permission, name)) is not None:
            try:
                raise error
            finally:
                del error  # It would keep this frame and its callers in a reference cycle.

    def authorized_operations(self, resource_type: ResourceType, name: str = CLUSTER_NAME) -> int:
        """Return the caller's allowed operations on a resource as a bit field (KIP-430).

        Bit n is set if the operation with code n is allowed.
        """
        reported, authorizer = REPORTED_OPERATIONS[resource_type], self._authorizer
        if authorizer is None:
            return reported
        return reported & authorizer.operations(self.principal, self.host, resource_type, name)


THIS_NODE: Final = Caller(ANONYMOUS, "127.0.0.1", None)
"""The caller for a node's internal requests, which bypass the listeners and need no permissions."""
