"""Tests StandardAuthorizer's rules, and the controller's creation and deletion of ACLs."""

import random
import uuid
from functools import partial

import pytest

from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from minikafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from minikafka.protocol.principal import KafkaPrincipal
from minikafka.runtime.entropy import random_uuid
from minikafka.server.broker_services.audit_log import MAX_LINES_PER_WINDOW, WINDOW_S, AuditLog
from minikafka.server.controller_core.controller import ClusterController
from minikafka.server.controller_core.decision import ControllerRequestContext
from minikafka.server.security.authorizer.caller import Caller
from minikafka.server.security.authorizer.hosts import normal_address
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.server.security.authorizer.standard_authorizer import StandardAuthorizer
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER


def acl(text, **fields):
    """Build a topic ACL from text such as `ALLOW alice READ shop`. `shop…` means a prefix."""
    permission, user, operation, name = text.split()
    fields = {
        "resource_type": ResourceType.TOPIC,
        "resource_name": name.removesuffix("…"),
        "resource_pattern_type": PatternType.PREFIXED if "…" in name else PatternType.LITERAL,
        "principal": f"User:{user}",
        "host": "*",
        "operation": AclOperation[operation],
        "permission_type": PermissionType[permission],
    } | fields
    return AclCreation(**fields)


class World:
    def __init__(self, *acls, emulates_kafka=True):
        """By default, the controller also stores the DENY ACLs that are otherwise refused."""
        values = {
            "minikafka.emulate.kafka": str(emulates_kafka).lower(),
            "authorizer.class.name": STANDARD_AUTHORIZER,
            "super.users": "User:CN=a,O=b; User:root ;User:in\xa0;User:last\u3000 ",
        }
        settings, source = BrokerSettings.parse(values), random.Random(1)
        self.controller = ClusterController(
            cluster_id=str(uuid.UUID(int=1)),
            settings=settings,
            random=source,
            new_uuid=partial(random_uuid, source),
        )
        self.controller.image.features["metadata.version"] = 32
        self.now_s = 0.0
        self.authorizer = StandardAuthorizer(
            settings,
            self.controller.image,
            is_loaded=lambda: True,
            audit=AuditLog(lambda: self.now_s),
        )
        self.create(*(acl(each) if isinstance(each, str) else each for each in acls))

    def take(self, request):
        decision = self.controller.decide(request, ControllerRequestContext(3, 0))
        offset = self.controller.image.offset + 1 + len(decision.records)
        self.controller.replay(decision.records, last_offset=offset, epoch=1, wall_ms=0)
        return decision.response

    def create(self, *acls):
        return [
            each.error_code for each in self.take(CreateAclsRequest(creations=list(acls))).results
        ]

    def caller(self, user="alice", host="192.0.2.1"):
        return Caller(KafkaPrincipal("User", user), host, self.authorizer)


@pytest.mark.parametrize(
    ("acls", "operations"),
    [
        ([], ""),
        (["ALLOW alice READ shop"], "READ DESCRIBE"),
        (["ALLOW * WRITE *"], "WRITE DESCRIBE"),
        (["ALLOW alice DELETE s…", "ALLOW alice READ shop.x…"], "DELETE DESCRIBE"),
        (["ALLOW alice ALTER shop…"], "ALTER DESCRIBE"),
        (["ALLOW alice CREATE shop"], "CREATE"),
        (["ALLOW alice ALTER_CONFIGS shop"], "ALTER_CONFIGS DESCRIBE_CONFIGS"),
        (["ALLOW alice READ shop", "DENY alice READ sh…"], "DESCRIBE"),
        (["ALLOW alice READ shop", "DENY * DESCRIBE *"], "READ"),
        (["ALLOW alice ALL shop", "DENY * ALL s…"], ""),
        (["ALLOW Alice ALL shop", "ALLOW alice ALL sho", "ALLOW alice ALL sh*"], ""),
        (["ALLOW alice ALL *…", acl("ALLOW alice ALL shop", resource_type=3)], ""),
    ],
)
def test_allowed_operations_on_a_topic(acls, operations):
    found = World(*acls).caller().authorized_operations(ResourceType.TOPIC, "shop")
    assert {each.name for each in AclOperation if found >> each & 1} == set(operations.split())


@pytest.mark.parametrize("user", ["root", "CN=a,O=b"])
def test_deny_does_not_apply_to_super_users(user):
    assert World("DENY * ALL *").caller(user).may(Permission.READ_TOPIC, "shop")


@pytest.mark.parametrize("user", ["in\xa0", "last\u3000"])
def test_super_user_keeps_its_unicode_space(user):
    assert World().caller(user).may(Permission.READ_TOPIC, "shop")
    assert not World().caller(user.strip()).may(Permission.READ_TOPIC, "shop")


@pytest.mark.parametrize(
    ("in_acl", "address", "matches"),
    [
        ("192.0.2.1", "192.0.2.1", True),
        ("192.0.2.1", "192.0.2.10", False),
        ("192.0.2.1", "::ffff:192.0.2.1", True),
        ("localhost", "127.0.0.1", False),
        ("0:0:0:0:0:0:0:1", "::1", True),
        ("fe80:0:0:0:0:0:0:ab", "fe80::ab%eth0", True),
        ("fe80:0:0:0:0:0:0:ab%eth1", "fe80::ab%eth0", False),
    ],
)
def test_hosts_are_compared_in_java_notation(in_acl, address, matches):
    world = World(acl("ALLOW alice READ shop", host=in_acl))
    assert world.caller(host=address).may(Permission.READ_TOPIC, "shop") == matches
    assert not world.caller(host="198.51.100.1").may(Permission.READ_TOPIC, "shop")


@pytest.mark.parametrize(
    ("acls", "expected"),
    [
        (["ALLOW alice WRITE shop"], True),
        (["ALLOW alice READ shop", "ALLOW bob WRITE shop"], False),
        (["ALLOW alice WRITE shop", "DENY alice ALL shop"], False),
        (["ALLOW alice WRITE shop…", "DENY alice WRITE shop"], True),
        (["ALLOW alice WRITE shop…", "DENY * WRITE sh…"], False),
        (["ALLOW alice WRITE sh…", "DENY alice WRITE shop…"], True),
        (["ALLOW alice WRITE *", "DENY alice WRITE h…", "DENY alice WRITE *…"], True),
        (["ALLOW alice WRITE shop", "DENY alice WRITE *"], False),
        (["ALLOW alice WRITE shop…", "DENY alice WRITE *"], False),
        ([acl("ALLOW alice WRITE job", resource_type=ResourceType.TRANSACTIONAL_ID)], False),
    ],
)
def test_permission_on_any_topic(acls, expected):
    assert World(*acls).caller().may_on_any(Permission.WRITE_TOPIC) == expected


def test_acl_errors_are_per_binding_and_duplicates_are_not_stored():
    world, good = World(), acl("ALLOW alice READ shop")
    bad = [{"resource_name": ""}, {"resource_type": 4}, {"principal": "alice"}]
    assert world.create(good, *(acl("ALLOW a READ b", **each) for each in bad), good) == [
        ErrorCode.NONE,
        ErrorCode.INVALID_REQUEST,
        ErrorCode.INVALID_REQUEST,
        ErrorCode.INVALID_REQUEST,
        ErrorCode.NONE,
    ]
    assert (world.create(good), len(world.controller.image.acls)) == ([ErrorCode.NONE], 1)
    with pytest.raises(KafkaError, match="UNKNOWN_SERVER_ERROR"):
        world.create(acl("ALLOW bob READ shop"), acl("ALLOW alice ANY shop"))


@pytest.mark.parametrize(
    ("wanted", "removed"),
    [
        ({}, "* s shop shop wages"),
        ({"resource_name_filter": "shop"}, "shop shop"),
        ({"resource_name_filter": "shop", "pattern_type_filter": PatternType.LITERAL}, "shop"),
        (
            {"resource_name_filter": "shop", "pattern_type_filter": PatternType.MATCH},
            "* s shop shop",
        ),
        ({"resource_name_filter": "*", "pattern_type_filter": PatternType.MATCH}, "*"),
        ({"pattern_type_filter": PatternType.PREFIXED}, "s shop"),
        ({"principal_filter": "User:*"}, "wages"),
        ({"operation": AclOperation.READ}, "s shop"),
        ({"permission_type": PermissionType.DENY}, "shop"),
        ({"host_filter": "192.0.2.1"}, ""),
        ({"resource_type_filter": ResourceType.GROUP}, ""),
    ],
)
def test_delete_filters_remove_the_matching_acls(wanted, removed):
    world = World(
        "ALLOW a ALL *",
        "ALLOW a READ s…",
        "ALLOW a READ shop",
        "DENY a WRITE shop…",
        "ALLOW * ALL wages",
    )
    anything = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
    anything |= dict.fromkeys(
        ("resource_type_filter", "pattern_type_filter", "operation", "permission_type"), 1
    )
    twice = [DeleteAclsFilter(**anything | wanted)] * 2
    for result in world.take(DeleteAclsRequest(filters=twice)).filter_results:
        assert sorted(each.resource_name for each in result.matching_acls) == removed.split()
    assert len(world.controller.image.acls) == 5 - len(removed.split())


def test_image_copy_has_independent_acls():
    world = World("ALLOW alice READ sh…")
    copy = world.controller.image.copy()
    copy.acls.remove(next(iter(copy.acls)))
    assert world.caller().may(Permission.READ_TOPIC, "shop")
    assert copy.acls.applying_to(ResourceType.TOPIC, "shop") == []


def test_denials_cannot_flood_the_log(caplog):
    caplog.set_level("INFO", "minikafka.authorizer")
    world = World()
    for number in range(2 * MAX_LINES_PER_WINDOW):
        world.caller().denial(Permission.READ_TOPIC, str(number))
    assert len(caplog.records) == MAX_LINES_PER_WINDOW + 1
    world.now_s += WINDOW_S
    world.caller().denial(Permission.READ_TOPIC, "0")
    assert caplog.messages[-1] == "'User:alice' from 192.0.2.1 is denied READ on TOPIC '0'"


@pytest.mark.parametrize(
    ("block", "address", "matches"),
    [
        ("192.0.2.0/24", "192.0.2.0", True),
        ("192.0.2.0/24", "192.0.2.255", True),
        ("192.0.2.0/24", "192.0.3.0", False),
        ("192.0.2.77/24", "::ffff:192.0.2.1", True),
        ("010.000.0.0/08", "10.1.2.3", True),
        ("0.0.0.0/0", "203.0.113.9", True),
        ("0.0.0.0/0", "2001:db8::1", False),
        ("::0/126", "::1", True),
        ("::/0", "8000::1", True),
        ("fe80::/10", "fe80::1%eth0", True),
        ("[2001:db8::]/32", "2001:db8::1", True),
    ],
)
def test_cidr_blocks_allow_and_deny(block, address, matches):
    allowing = World(acl("ALLOW alice WRITE shop", host=block)).caller(host=address)
    assert allowing.may(Permission.WRITE_TOPIC, "shop") == matches
    assert allowing.may_on_any(Permission.WRITE_TOPIC) == matches
    denying = World("ALLOW alice WRITE shop", acl("DENY alice WRITE shop", host=block))
    assert denying.caller(host=address).may(Permission.WRITE_TOPIC, "shop") != matches


def test_cidr_blocks_must_be_valid_and_need_a_recent_metadata_version():
    world = World()
    hosts = ["", "/", "10.0.0.0/33", "10.0.0/8", "10.0.0.0/255.0.0.0", "::/129", "host/8"]
    hosts += ["::ffff:10.0.0.0/104", "10.0.0.0/008", "[::1/128", "[10.0.0.0]/8"]
    codes = world.create(*(acl("ALLOW a READ b", host=host) for host in hosts))
    assert codes == [ErrorCode.INVALID_REQUEST] * len(hosts)
    world.controller.image.features["metadata.version"] = 31
    assert world.create(acl("DENY a READ b", host="10.0.0.0/8")) == [ErrorCode.UNSUPPORTED_VERSION]


@pytest.mark.parametrize(
    ("host", "is_denied"),
    [("fe80:0:0:0:0:0:0:1%1", True), ("fe80:0:0:0:0:0:0:12%1", False), ("*%1", False)],
)
def test_deny_ignores_its_zone(host, is_denied):
    world = World("ALLOW alice WRITE shop", acl("DENY alice WRITE shop", host=host))
    caller = world.caller(host="fe80::1%lo")
    assert caller.may(Permission.WRITE_TOPIC, "shop") != is_denied
    assert caller.may_on_any(Permission.WRITE_TOPIC) != is_denied


@pytest.mark.parametrize(
    ("host", "address", "matches"),
    [
        ("::1", "::1", True),
        ("[::1]", "::1", True),
        ("0000:0000:0000:0000:0000:0000:0000:0001", "::1", True),
        ("2001:DB8::0a", "2001:db8:0:0:0:0:0:a", True),
        ("::ffff:192.0.2.1", "192.0.2.1", True),
        ("::ffff:c000:201", "::ffff:192.0.2.1", True),
        ("::ffff:192.0.2.010", "192.0.2.10", True),
        ("192.000.002.010", "192.0.2.10", True),
        ("192.0.2.010", "192.0.2.8", False),
        ("192.0.2.100", "192.0.2.1", False),
        ("::192.0.2.1", "192.0.2.1", False),
        ("::1", "127.0.0.1", False),
        ("127.1", "127.0.0.1", False),
        ("127.0.0.1%lo", "127.0.0.1", False),
        ("localhost", "127.0.0.1", False),
        ("not:an:address", "?", False),
    ],
)
def test_hosts_are_compared_as_addresses_and_keep_their_text(host, address, matches):
    allowing = World(acl("ALLOW alice WRITE shop", host=host), emulates_kafka=False)
    assert [each.host for each in allowing.controller.image.acls.values()] == [host]
    assert allowing.caller(host=address).may(Permission.WRITE_TOPIC, "shop") == matches
    assert allowing.caller(host=address).may_on_any(Permission.WRITE_TOPIC) == matches
    denying = World("ALLOW alice WRITE shop", acl("DENY alice WRITE shop", host=host))
    assert denying.caller(host=address).may(Permission.WRITE_TOPIC, "shop") != matches


@pytest.mark.parametrize("host", ["fe80::1%eth0", "[fe80::1%2]", "fe80:0:0:0:0:0:0:1%lo"])
def test_a_zone_widens_a_deny_and_voids_an_allow_in_every_spelling(host):
    rules = ("ALLOW alice WRITE shop", acl("DENY alice WRITE shop", host=host))
    world = World(*rules, acl("ALLOW alice READ shop", host=host), emulates_kafka=False)
    assert not world.caller(host="fe80::1%lo").may(Permission.WRITE_TOPIC, "shop")
    assert not world.caller(host="fe80::1%lo").may(Permission.READ_TOPIC, "shop")


@pytest.mark.parametrize(
    ("text", "fields", "is_refused"),
    [
        ("bob READ shop*", {}, True),
        ("bob READ *shop", {}, True),
        ("bob READ shop*…", {}, True),
        ("bob READ *…", {}, True),
        ("b* READ shop", {}, True),
        ("bob READ shop", {"principal": "user:bob"}, True),
        ("bob READ shop", {"principal": "Group:*"}, True),
        ("bob READ shop", {"host": "localhost"}, True),
        ("bob READ shop", {"host": "192.0.2.*"}, True),
        ("bob READ shop", {"host": "192.0.2.256"}, True),
        ("bob READ shop", {"host": "192.0.2.1:9092"}, True),
        ("bob READ shop", {"host": "192.0.2.1%eth0"}, True),
        ("bob READ shop", {"host": "[::1"}, True),
        ("* READ *", {"host": "192.0.2.007"}, False),
        ("CN=*.example.com,O=Shop READ shop…", {"host": "192.0.2.0/24"}, False),
        ("bob READ shop", {"host": "2001:db8::1"}, False),
    ],
)
def test_only_a_deny_that_would_not_take_effect_is_refused(text, fields, is_refused):
    denial, world = acl(f"DENY {text}", **fields), World(emulates_kafka=False)
    code = ErrorCode.INVALID_REQUEST if is_refused else ErrorCode.NONE
    assert world.create(denial, acl(f"ALLOW {text}", **fields)) == [code, ErrorCode.NONE]
    assert len(world.controller.image.acls) == 2 - is_refused
    assert World(emulates_kafka=True).create(denial) == [ErrorCode.NONE]


def test_a_new_client_does_not_parse_thousands_of_hosts_again():
    hosts = [f"10.0.{each // 250}.{each % 250}" for each in range(5000)]
    world = World(*(acl("ALLOW alice WRITE shop", host=each) for each in hosts))
    assert world.caller(host=hosts[0]).may(Permission.WRITE_TOPIC, "shop")
    parsed = normal_address.cache_info().misses
    assert world.caller(host=hosts[-1]).may(Permission.WRITE_TOPIC, "shop")
    assert normal_address.cache_info().misses == parsed
