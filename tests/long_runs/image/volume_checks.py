"""Checks that records outlive their container, wherever the user has mounted a volume."""

import pytest

from long_runs.image.containers import DATA, TMPFS

BITNAMI_DATA = "/bitnami/kafka/data"
PLAIN = {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9092"}
MIXED = PLAIN | {"ALLOW_PLAINTEXT_LISTENER": "yes"}
BITNAMI = {"KAFKA_CFG_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9092"}
VARIABLES = {"plain": PLAIN, "mixed": MIXED, "bitnami": BITNAMI}
IN_POD = {"KUBERNETES_SERVICE_HOST": "127.0.0.1"}
TOPIC = "--bootstrap-server localhost:9092 --topic kept"


def write(node, command=()):
    node.start(command).wait_until_healthy()
    node.output(f"printf 'one\\ntwo\\n' | kafka-console-producer {TOPIC}")


def assert_records_are_kept(node, command=()):
    node.start(command).wait_until_healthy()
    read = f"kafka-console-consumer {TOPIC} --partition 0 --offset 0 --max-messages 2"
    assert node.output(f"{read} --timeout-ms 30000") == "one\ntwo\n", node.log()


@pytest.mark.parametrize(
    ("variables", "point", "command"),
    [
        ("plain", "/tmp/kafka-logs", "/etc/kafka/docker/run"),
        ("plain", "/tmp/kraft-combined-logs", "minikafka-start"),
        ("mixed", DATA, "minikafka-start"),
        ("plain", "/bitnami/kafka", "minikafka-start"),
        ("plain", "/bitnami", "/etc/confluent/docker/run"),
        ("bitnami", BITNAMI_DATA, "/run.sh"),
        ("plain", "/var/lib/kafka", "/etc/confluent/docker/run"),
        ("plain", "/kafka", "minikafka-start"),
    ],
)
def test_new_node_uses_the_users_volume(network, variables, point, command):
    node = network.create("kafka", VARIABLES[variables])
    network.add_volume(node, point)
    write(node, [command])
    assert f"because a volume is mounted at {point} " in node.log()
    assert_records_are_kept(network.replace(node), [command])


@pytest.mark.parametrize(
    ("variables", "point", "directory"),
    [
        ("plain", None, DATA),
        ("plain", DATA, DATA),
        ("bitnami", "/bitnami", BITNAMI_DATA),
        ("bitnami", "/bitnami/kafka", BITNAMI_DATA),
        ("bitnami", BITNAMI_DATA, BITNAMI_DATA),
        # 0.5.0 ignored these volumes, and stored the data on the anonymous one.
        ("plain", "/bitnami/kafka", DATA),
        ("plain", "/tmp/kafka-logs", DATA),
        ("plain", "/tmp/kraft-combined-logs", DATA),
    ],
)
def test_upgraded_node_finds_its_data(network, released_image, variables, point, directory):
    node = network.create("kafka", VARIABLES[variables], image=released_image)
    if point is not None:
        network.add_volume(node, point)
    write(node)
    node.output(["test", "-f", f"{directory}/meta.properties"])
    node = network.replace(node, keeps_anonymous_volume=True)
    assert_records_are_kept(node)
    assert f"storing the data in {directory}, because it already holds data" in node.log()
    is_unused = point is not None and not directory.startswith(point)
    assert (f"the volume at {point} is not used" in node.log()) == is_unused


@pytest.mark.parametrize("directory", ["/tmp/kafka-logs", "/tmp/kraft-combined-logs", DATA])
def test_upgraded_node_finds_its_data_without_log_dirs(network, released_image, directory):
    node = network.create("kafka", BITNAMI | {"KAFKA_LOG_DIRS": directory}, image=released_image)
    network.add_volume(node, directory)
    write(node)
    del node.variables["KAFKA_LOG_DIRS"]
    assert_records_are_kept(network.replace(node))


@pytest.mark.parametrize("user", ["1000", "1001"])
def test_bitnamis_path_leads_to_the_anonymous_volume(network, user):
    node = network.create("kafka", BITNAMI)
    node.user = user
    write(node)
    assert node.stop() == 0
    for _ in range(2):  # The same container restarts, and then a new one takes its place.
        assert_records_are_kept(node)
        assert f"storing the data in {DATA}," in node.log()
        assert "00000000000000000000.log" in node.output(f"ls {BITNAMI_DATA}/kept-0")
        node = network.replace(node, keeps_anonymous_volume=True)
        node.user = user


def test_bitnamis_variables_work_on_a_read_only_root(network):
    node = network.create("kafka", BITNAMI).start(read_only=True)
    node.wait_until_healthy()
    assert (node.volumes[DATA] / "meta.properties").exists()


def test_tmpfs_at_the_usual_place_is_used(network):
    node = network.create("kafka", BITNAMI)
    node.volumes["/bitnami/kafka"] = TMPFS
    write(node)
    assert not any(node.volumes[DATA].iterdir())


def test_new_node_starts_once_it_can_write_to_its_volume(network):
    node = network.create("kafka", PLAIN)
    (volume := network.add_volume(node, "/tmp/kafka-logs")).chmod(0o555)
    assert node.start().wait() == 2
    assert "the volume at /tmp/kafka-logs is not used" in node.log()
    assert "this user cannot write to it" in node.log()
    volume.chmod(0o775)
    write(node)
    assert_records_are_kept(network.replace(node))


@pytest.mark.parametrize("command", ["minikafka-start", "/etc/confluent/docker/run"])
def test_new_node_starts_once_log_dirs_is_on_its_volume(network, command):
    node = network.create("kafka", PLAIN | {"KAFKA_LOG_DIRS": "/tmp/kraft-combined-logs"})
    network.add_volume(node, DATA)
    for words, status in ((["minikafka", "doctor"], 1), ([command], 2)):
        assert node.start(words).wait() == status
        assert f"Set log.dirs to {DATA}." in node.log()
    node.variables["KAFKA_LOG_DIRS"] = DATA
    write(node, [command])
    assert_records_are_kept(network.replace(node), [command])


def test_unwritable_volume_at_the_usual_place_fails_at_startup(network):
    node = network.create("kafka", BITNAMI)
    network.add_volume(node, BITNAMI_DATA).chmod(0o555)
    assert node.start().wait() == 1
    assert f"cannot write to the data directory {BITNAMI_DATA}" in node.log()


def test_volume_of_another_user_is_left_untouched(network):
    node = network.create("kafka", BITNAMI)
    volume = network.add_volume(node, "/bitnami")
    node.user = "1001"
    node.start().wait_until_healthy()
    node.stop()
    before = {path: path.stat().st_mtime_ns for path in volume.rglob("*")}
    node.user = "1000"
    assert node.start().wait() == 1
    assert 'user: "1001"' in node.log()
    assert {path: path.stat().st_mtime_ns for path in volume.rglob("*")} == before


@pytest.mark.parametrize(
    "command",
    [
        "minikafka-start",
        "/etc/confluent/docker/run",
        "kafka-storage format --standalone -t 4L6g3nShT-eMCtK--X86sw "
        "-c /etc/kafka/server.properties && exec kafka-server-start /etc/kafka/server.properties",
    ],
)
def test_pod_starts_only_once_its_claim_is_not_hidden(network, command):
    node = network.create("kafka", PLAIN | IN_POD)
    claim = network.add_volume(node, "/var/lib/kafka")
    assert node.start(["sh", "-c", command]).wait() != 0
    assert f"Mount the claim at {DATA} instead" in node.log()
    node.volumes = {DATA: claim}
    (claim / "data").rmdir()  # Only Docker fills a new volume with the image's directories.
    write(node, ["sh", "-c", command])
    assert "is lost" not in node.log()
    assert_records_are_kept(network.replace(node))


@pytest.mark.parametrize("point", [None, "/var/lib/kafka", DATA])
def test_pod_without_a_claim_gets_a_warning(network, point):
    node = network.create("kafka", PLAIN | IN_POD)
    if point is not None:
        network.add_volume(node, point, "kubernetes.io~empty-dir/data")
    node.start().wait_until_healthy()
    directory = f"{point}/kafka-logs" if point == "/var/lib/kafka" else DATA
    assert f"the data in {directory} is lost when" in node.log()


def test_node_that_has_data_starts_although_a_claim_is_hidden(network):
    node = network.create("kafka", PLAIN)
    write(node)
    network.add_volume(node, "/var/lib/kafka")
    node.variables |= IN_POD
    node = network.replace(node, keeps_anonymous_volume=True)
    assert_records_are_kept(node)
    assert "is lost when the container restarts" in node.log()
