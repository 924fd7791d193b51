"""Fetches the DENY ACLs of a cluster."""

from minikafka.doctor.judging.broker_permissions import AUTHORIZER
from minikafka.doctor.observations import ClusterState
from minikafka.operations import Survey
from minikafka_client import Acl, AclFilter, PermissionType


async def observe_denials(survey: Survey, state: ClusterState) -> list[Acl]:
    """Return the DENY ACLs, if a broker has an authorizer. A failure is recorded in `survey`."""
    if not any(each.get(AUTHORIZER) for each in state.broker_configs.values()):
        return []
    denying = AclFilter(permission=PermissionType.DENY)
    found = await survey.try_request(
        "DENY ACLs", lambda ms: survey.admin.describe_acls(denying, timeout_ms=ms)
    )
    return found or []
