"""Tests which nodes may create a cluster if `minikafka.cluster.creation.enable` is not set."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from harness.brokers.broker import free_port
from unit.node.test_main_process import environment

from minikafka.doctor.node_examination import NodeStart, examine_node
from minikafka.server.node.command import _load
from minikafka.server.node.command_line import parse_command_line

pytestmark = pytest.mark.skipif(os.name != "posix", reason="the paths are those of POSIX")

SETTING = "minikafka.cluster.creation.enable"
LASTING = "log.dirs=/var/lib/kafka"
ID = "4L6g3nShT-eMCtK--X86sw"


@pytest.mark.parametrize(
    ("text", "words", "variables", "may_create"),
    [
        (LASTING, "", {}, False),
        ("log.dir=/var/lib/kafka", "", {}, False),
        ("log.dirs=/tmpfiles/kafka", "", {}, False),
        ("log.dirs=/tmp/../srv/kafka", "", {}, False),
        (f"{LASTING},/tmp/a", "", {}, False),
        ("log.dirs=/tmp/a\nmetadata.log.dir=/srv/metadata", "", {}, False),
        ("", "", {}, False),
        ("", "", {"KAFKA_LOG_DIRS": "/srv/kafka"}, False),
        (f"log.dirs=./data\n{SETTING}=false", "", {}, False),
        ("log.dirs=./data", "", {}, True),
        ("log.dirs=/tmp/kafka-logs", "", {}, True),
        ("log.dirs=/scratch/a", "", {"TMPDIR": "/scratch"}, True),
        (f"{LASTING}\nmetadata.log.dir=metadata", "", {}, True),
        (f"{LASTING}\n{SETTING}=true", "", {}, True),
        (LASTING, f"--override={SETTING}=true", {}, True),
        (LASTING, "--dev", {}, True),
        (LASTING, f"--cluster-id={ID}", {}, True),
        (LASTING, "", {"CLUSTER_ID": ID, "KAFKA_NODE_ID": "1"}, True),
        (LASTING, "", {"STORAGE_FORMAT_ARGS": "--standalone", "KAFKA_NODE_ID": "1"}, True),
        (LASTING, "", {"MINIKAFKA_IMAGE": "1"}, True),
        (LASTING, "--write-config=copy.properties", {}, True),
        (None, f"--override={LASTING}", {}, True),
    ],
)
def test_only_a_file_with_a_lasting_or_unnamed_directory_forbids_it(
    tmp_path, monkeypatch, text, words, variables, may_create
):
    (file := tmp_path / "server.properties").write_text(f"node.id=1\n{text}\n")
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    line = parse_command_line([str(file)] * (text is not None) + words.split())
    assert _load(line).settings().minikafka_cluster_creation_enable == may_create


@pytest.mark.parametrize("cluster_id", [None, ID])
async def test_the_doctor_knows_the_default(tmp_path, cluster_id):
    listener = f"listeners=PLAINTEXT://127.0.0.1:{free_port()}"
    (file := tmp_path / "server.properties").write_text(f"{listener}\nlog.dirs=/not-mounted/data\n")
    report = await examine_node(NodeStart(str(file), cluster_id=cluster_id), None, {})
    assert ("metadata-missing" in [each.code for each in report.findings]) == (cluster_id is None)


BROKER = """
import sys
from minikafka.server.node.formatting import creation
creation.temporary_folders = lambda environ: set()  # The test's directory now counts as lasting.
from minikafka.server.node.main import main
sys.exit(main())
"""


def start_and_stop(file: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """Run a node until it is ready or has exited."""
    command = [sys.executable, "-c", BROKER, str(file), "--json", "--exit-with-stdin", *words]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen(command, env=environment(), text=True, **pipes) as node:
        ready = node.stdout.readline()
        _, errors = node.communicate(timeout=60)
    return subprocess.CompletedProcess(command, node.returncode, ready, errors)


@pytest.mark.slow
@pytest.mark.parametrize("remedy", ["format", "override"])
def test_a_node_without_its_disk_exits_and_each_remedy_creates_a_cluster(tmp_path, remedy):
    file, data, disk = (tmp_path / name for name in ("server.properties", "data", "disk"))
    file.write_text(f"node.id=1\nlisteners=PLAINTEXT://127.0.0.1:0\nlog.dirs={data}\n")
    if remedy == "format":
        words = ["storage", "format", "-c", str(file), "--cluster-id", ID]
        subprocess.run([sys.executable, "-m", "minikafka", *words], check=True, env=environment())
    else:
        assert start_and_stop(file, "--override", f"{SETTING}=true").stdout
    data.rename(disk)
    refused = start_and_stop(file)
    assert (refused.returncode, refused.stdout, data.exists()) == (1, "", False)
    advice = ("Check that the disk is mounted", "storage format", f"--override {SETTING}=true")
    positions = list(map(refused.stderr.index, advice))
    assert positions == sorted(positions)
    disk.rename(data)
    assert start_and_stop(file).stdout
