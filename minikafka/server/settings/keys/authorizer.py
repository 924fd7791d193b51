"""The settings that enable ACL authorization and define the super users (KIP-801)."""

from typing import Final

from minikafka.protocol.principal import trimmed
from minikafka.server.settings.declare import Declared, SettingError, setting
from minikafka.server.settings.kinds import BOOLEAN, STRING, Kind

STANDARD_AUTHORIZER: Final = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

_NAMES: Final = Kind[str](STRING.name, STRING.config_type, trimmed, str)
"""A string that keeps its Unicode spaces, because they distinguish two names."""


class AuthorizerSettings(Declared):
    """The authorizer's settings, which should be the same on all nodes of a cluster."""

    authorizer_class_name = setting(
        "authorizer.class.name",
        "",
        kind=STRING,
        doc=f"Set this to {STANDARD_AUTHORIZER} to check every request against the ACLs. If the "
        "value is empty, all requests are allowed. If the value names any other class, the node "
        "fails at startup.",
    )
    super_users = setting(
        "super.users",
        "",
        kind=_NAMES,
        internal=True,
        doc="The principals that may perform any operation regardless of ACLs. Separate them "
        'with semicolons, as in "User:admin;User:broker". Include the principals as which '
        "the nodes authenticate to each other.",
    )
    allow_everyone_if_no_acl_found = setting(
        "allow.everyone.if.no.acl.found",
        False,
        kind=BOOLEAN,
        internal=True,
        doc="Whether all users may access a resource to which no ACL applies.",
    )


def parse_super_users(text: str) -> frozenset[str]:
    """Parse the value of `super.users` into `User:name` strings.

    The separator is a semicolon, because the subject names of certificates contain commas.
    """
    return frozenset(map(_NAMES.parse, text.split(";"))) - {""}


def require_known_authorizer(settings: AuthorizerSettings) -> None:
    """Raise SettingError if the authorizer class is unsupported or a super user has no principal
    type.

    This check runs only when a node starts. As in Kafka, tools can still read a properties file
    that fails the check.
    """
    name = settings.authorizer_class_name
    if not name:
        return
    if name != STANDARD_AUTHORIZER:
        reason = (
            "minikafka cannot load Java classes; the only supported authorizer is "
            f"{STANDARD_AUTHORIZER}"
        )
        raise SettingError("authorizer.class.name", name, reason)
    for user in sorted(parse_super_users(settings.super_users)):
        if ":" not in user:
            raise SettingError(
                "super.users", user, f"a principal must start with its type, as in User:{user}"
            )
