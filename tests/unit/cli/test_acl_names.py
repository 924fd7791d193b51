"""The ACL tools grant permissions only to the names that they were given."""

import pytest

from minikafka.cli.commands.acls.selection import selected_acls
from minikafka.scripts.acls import SYNTAX, _selection


@pytest.mark.parametrize("end", ["", "\xa0", "\u3000", "\x85", "\x1f"])
def test_only_ascii_white_space_is_trimmed(end):
    given = f"*{end} \r\n"
    words = ["--allow-principal", f" User:{given}", "--allow-host", given, "--group", given]
    [acl] = selected_acls(_selection(SYNTAX.parse(words)))
    assert (acl.principal, acl.host, acl.resource_name) == (f"User:*{end}", f"*{end}", f"*{end}")
