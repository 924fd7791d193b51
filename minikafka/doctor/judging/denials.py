"""Reports the stored DENY ACLs that a controller would refuse as ineffective."""

from collections.abc import Iterable, Iterator

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.wording import some
from minikafka.server.security.authorizer.denials import denial_mistake
from minikafka_client import Acl


def judge_denials(denials: Iterable[Acl]) -> Iterator[Finding]:
    """Yield one finding for each kind of mistake in the cluster's DENY ACLs."""
    by_mistake: dict[str, list[str]] = {}
    for acl in sorted(denials):
        if mistake := denial_mistake(acl.resource_name, acl.pattern_type, acl.principal, acl.host):
            by_mistake.setdefault(mistake, []).append(
                f"{acl.operation.name} on {acl.pattern_type.name} {acl.resource_type.name} "
                f"{acl.resource_name} for {acl.principal} from {acl.host}"
            )
    for mistake, subjects in by_mistake.items():
        yield Finding(
            "ineffective-deny",
            f"These DENY ACLs do not take effect as they were meant to: {some(subjects)}.",
            # With `allow.everyone.if.no.acl.found`, even such an ACL can keep a resource closed.
            f"{mistake} First add the corrected ACL. Then give `minikafka acls remove` only the "
            "old one's --deny-principal, --deny-host, --operation, resource and pattern type.",
            tuple(subjects),
        )
