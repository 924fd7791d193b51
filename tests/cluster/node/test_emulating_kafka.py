"""Tests which nodes set `minikafka.emulate.kafka` by themselves."""

import asyncio
import json
import os
import re
import subprocess
import sys

import pytest

from minikafka.testing import Cluster
from minikafka_client import Admin, ResourceType

EMULATE = "minikafka.emulate.kafka"
slow = pytest.mark.slow


def broker_configs(bootstrap):
    async def describe():
        async with Admin(bootstrap) as admin:
            return await admin.describe_configs(ResourceType.BROKER, 1)

    return {key: entry.value for key, entry in asyncio.run(describe()).items()}


@pytest.mark.parametrize(
    ("words", "variables", "expected"),
    [
        ("broker --dev", {}, "true"),
        ("broker --dev --override=log.dirs=kept", {}, None),
        ("up --brokers=1 --dev", {}, "true"),
        ("up --brokers=1 --dev --data=kept", {}, None),
        pytest.param("broker", {}, None, marks=slow),
        pytest.param("broker", {"KAFKA_MINIKAFKA_EMULATE_KAFKA": "true"}, "true", marks=slow),
        pytest.param(f"broker --dev --override={EMULATE}=false", {}, "false", marks=slow),
        pytest.param("up --brokers=1", {}, None, marks=slow),
        pytest.param("up --brokers=1 --dev", {"KAFKA_LOG_DIRS": "kept"}, None, marks=slow),
        pytest.param("up --brokers=1 --dev --override=log.dirs=kept", {}, None, marks=slow),
    ],
)
def test_only_a_node_whose_data_is_deleted_sets_it_itself(tmp_path, words, variables, expected):
    command = [sys.executable, "-m", "minikafka", *words.split(), "--port=0", "--exit-with-stdin"]
    with subprocess.Popen(
        command,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        cwd=tmp_path,
        env=os.environ | variables,
    ) as process:
        line = next(each for each in process.stdout if re.search("listens on|bootstrap", each))
        found = re.search(r"listens on (\S+);", line)
        configs = broker_configs(found[1] if found else json.loads(line)["bootstrap"])
        process.communicate()
    assert configs.get(EMULATE) == expected


@pytest.mark.parametrize(("fsync", "count"), [(False, 2**63 - 1), (True, 1)])
def test_the_test_kit_sets_it_and_flushes_only_on_request(fsync, count):
    with Cluster(fsync=fsync) as kafka:
        configs = broker_configs(kafka.bootstrap)
    assert (configs[EMULATE], configs["log.flush.interval.messages"]) == ("true", str(count))
