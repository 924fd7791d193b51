"""A pytest plugin that skips the tests that cannot run under Wine."""

from fnmatch import fnmatchcase

import pytest

NEED_CRYPTOGRAPHY = (
    "*/test_hosted_services.py::*",
    "*/test_kit_registry.py::test_registry_lives_as_long_as_its_cluster_also_with_security",
    "*/test_listeners.py::test_every_listener_serves_the_same_topics_with_the_same_acls",
    "*/test_listeners.py::test_each_listener_advertises_its_own_addresses",
    "*/test_listeners.py::test_faults_apply_on_every_listener",
    "*/test_listeners.py::test_unknown_listener_and_port_in_use_are_reported",
    "*/test_security.py::test_every_client_authenticates_and_gets_its_users_permissions*",
    "*/test_security.py::test_revoke_and_other_faults_on_a_secured_three_node_cluster",
    "*/test_security.py::test_the_brokers_certificate_expires",
    "*/test_security.py::test_the_flag_and_the_marker_secure_the_fixtures",
    "*/test_security.py::test_up_command_writes_client_properties_for_each_user",
)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    reason = "Wine cannot load cryptography, which is built with Rust"
    for item in items:
        if any(fnmatchcase(item.nodeid, pattern) for pattern in NEED_CRYPTOGRAPHY):
            item.add_marker(pytest.mark.skip(reason=reason))
