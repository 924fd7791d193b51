"""The shell functions in the image that Bitnami's Helm chart calls."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from minikafka.text.properties import parse_properties

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="the image has bash 5")

LIBRARY = Path(__file__).parents[3] / "container/root/opt/bitnami/scripts/libkafka.sh"
SPECIAL = ["a&b/c|d#e", r"\1\&\n", "*?[a-z]$HOME`id`%s", "-n 'x' \"y\"", "pä€\tß", ""]


@pytest.fixture
def file(tmp_path):
    return tmp_path / "server config"


def run(file, script, *arguments):
    """Run a script as the chart does, and return the finished process."""
    command = ["bash", "-ec", f'. "$0"; {script}', LIBRARY, *arguments]
    variables = {"PATH": os.environ["PATH"], "KAFKA_CONF_FILE": str(file), "LANG": "C.UTF-8"}
    return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("value", SPECIAL)
def test_placeholders_are_replaced_literally(file, value):
    file.write_text('a="placeholder-1" b="placeholder-10"\nc="placeholder-1";\n\n')
    script = r'replace_in_file "$KAFKA_CONF_FILE" "placeholder-1\"" "$1\""'
    assert run(file, script, value).returncode == 0
    assert file.read_text() == f'a="{value}" b="placeholder-10"\nc="{value}";\n\n'


@pytest.mark.parametrize("value", SPECIAL)
def test_setting_replaces_only_its_own_key(file, value):
    others = "nodeXid=1\nnode.id.more=2\nlist=a,\\\n  node.id=3\npath=c:\\\\\n# comment \\\n"
    file.write_text(f"{others} node.id = 4\\\n  5\nlast=6")
    assert run(file, 'kafka_server_conf_set node.id "$1"', value).returncode == 0
    assert file.read_text() == f"{others}last=6\nnode.id={value}\n"


def test_value_of_several_lines_can_be_set_twice(file):
    file.touch()
    script = 'kafka_server_conf_set key "$1"; kafka_server_conf_set key "$2"'
    assert run(file, script, "old \\\nlines", "new \\\ntext").returncode == 0
    assert parse_properties(file.read_text()) == {"key": "new text"}


@pytest.mark.parametrize(
    ("script", "status"),
    [
        ("is_boolean_yes TRUE && is_boolean_yes yes && is_boolean_yes 1", 0),
        ("is_boolean_yes false || is_boolean_yes '' || is_boolean_yes 10", 1),
        ("is_empty_value '' && ! is_empty_value ' '", 0),
        ("warn careful", 0),
        ("error stop; true", 1),
        ("n=0; third() { ((++n == $1)); }; retry_while 'third 3' 3 0", 0),
        ("n=0; third() { ((++n == $1)); }; retry_while 'third 3' 2 0", 1),
        ('replace_in_file "$KAFKA_CONF_FILE" a b', 1),
        ("kafka_server_conf_set a b", 1),
    ],
)
def test_status_of_a_call(file, script, status):
    assert run(file, script).returncode == status
    assert not file.exists()
