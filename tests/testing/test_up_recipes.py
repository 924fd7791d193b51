"""Runs each row of the recipes' table "Replace your container", with a client for `make test`."""

import re
import sys

import pytest
from harness import guides
from harness.brokers.broker import free_port
from testing.projects import RECIPES

ROWS = dict(re.findall(r"(?m)^\| (.+) \| `(minikafka up .+)` \|$", RECIPES.read_text("utf-8")))
PRELUDE = """
import json, subprocess
from os import environ
from urllib.request import ProxyHandler, build_opener

def fetch(url, arguments=None):
    body = None if arguments is None else json.dumps(arguments).encode()
    return json.load(build_opener(ProxyHandler({})).open(url, body))

def call(route, **arguments):
    return fetch(environ["MINIKAFKA_TEST_URL"] + route, arguments)

def run(*words):
    return subprocess.check_output(["minikafka", *words], text=True).split()

def reaches_cluster(*options):
    run("topics", "create", "made", *options)
    return "made" in call("/topics")

cluster = fetch(environ["MINIKAFKA_TEST_URL"])
"""
TESTS = {
    "the brokers in `KAFKA_BOOTSTRAP_SERVERS`": """
assert reaches_cluster("-b", environ["KAFKA_BOOTSTRAP_SERVERS"])
""",
    "the brokers in another variable": """
assert reaches_cluster("-b", environ["BROKERS"])
""",
    "a fixed port": """
assert reaches_cluster("-b", "127.0.0.1:9092")
""",
    "a schema registry in a variable": """
assert environ["REGISTRY_URL"] == environ["MINIKAFKA_SCHEMA_REGISTRY"] == cluster["registry"]
assert fetch(environ["REGISTRY_URL"] + "/subjects") == []
""",
    "a schema registry on a fixed port": """
assert cluster["registry"] == "http://127.0.0.1:8081"
assert fetch(cluster["registry"] + "/subjects") == []
""",
    "topics, also after a reset": """
for _ in range(2):
    sizes = {name: len(partitions) for name, partitions in call("/topics").items()}
    assert sizes == {"orders": 3, "prices": 1}
    assert "compact" in " ".join(run("configs", "describe", "topic", "prices"))
    run("topics", "delete", "orders", "--yes")
    call("/reset")
""",
    "a second listener, with SASL": """
assert cluster["listeners"] == {"PLAINTEXT": "127.0.0.1:9092", "EXTERNAL": "127.0.0.1:9094"}
settings = call("/client_settings", client="librdkafka", listener="EXTERNAL")
assert settings["security.protocol"] == "SASL_PLAINTEXT"
assert (settings["sasl.username"], settings["sasl.password"]) == ("admin", "admin-secret")
options = [f"-X{key}={value}" for key, value in settings.items()]
assert reaches_cluster("-b", settings["bootstrap.servers"], *options)
assert "made" in run("topics", "list", "-b", "127.0.0.1:9092")
""",
    "a second cluster, with TLS": """
second = environ["KAFKA_BOOTSTRAP_SERVERS"]
assert reaches_cluster("-b", second, "-F", cluster["properties"]["admin"])
assert "made" not in run("topics", "list", "-b", environ["FIRST"])
""",
}


def test_every_row_has_a_test():
    assert ROWS.keys() == TESTS.keys()


@pytest.mark.skipif(sys.platform == "win32", reason="the rows are for a POSIX shell")
@pytest.mark.slow
@pytest.mark.parametrize("need", TESTS)
def test_replace_your_container(tmp_path, need):
    ports = {port: str(free_port()) for port in ("9092", "9094", "8081")}

    def localized(text):
        return re.sub("|".join(ports), lambda found: ports[found[0]], text)

    (tmp_path / "tests.py").write_text(localized(PRELUDE + TESTS[need]))
    line = localized(ROWS[need]).replace("make test", "python tests.py")
    with guides.Reader(tmp_path, "localhost:9092") as person:
        assert (command := person.start(line)).wait(150) == 0, "\n".join(command.lines)
