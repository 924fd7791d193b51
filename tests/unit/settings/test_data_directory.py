"""The choice of a container's data directory, with mount tables in the form of each engine."""

import pytest
from unit.settings.test_image_translation import IMAGE, READ_ONLY, translated
from unit.settings.test_mistaken_keys import refusals_of

from minikafka.server.settings.environment.draft import VariableError
from minikafka.server.settings.mounts import MOUNT_TABLE, mount_of, parse_mounts

DATA, BITNAMI_DATA = "/var/lib/kafka/data", "/bitnami/kafka/data"
COMBINED, KAFKA_LOGS = "/tmp/kraft-combined-logs", "/tmp/kafka-logs"
IN_PARENT, IN_KAFKA = "/var/lib/kafka/kafka-logs", "/kafka/kafka-logs"
BITNAMI = IMAGE | {"ALLOW_PLAINTEXT_LISTENER": "yes"}
HAS_RUN = "__cluster_metadata-0/quorum-state"
ID = "5d1c9e0f" * 8
POD = "/var/lib/kubelet/pods/0b6f1c1e-7d0a-4c55-9a3e-2f1d6c8e4b77"
PODMAN = "/home/me/.local/share/containers/storage/volumes"
CONTAINERD = "/var/lib/containerd/io.containerd.grpc.v1.cri/containers"

SYSTEM = f"""\
612 540 0:52 / / rw,relatime master:201 - overlay overlay rw,lowerdir=/var/lib/docker/overlay2/l/A
613 612 0:55 / /proc rw,nosuid,nodev,noexec,relatime - proc proc rw
614 612 0:56 / /dev rw,nosuid - tmpfs tmpfs rw,size=65536k,mode=755
619 614 0:58 / /dev/shm rw,nosuid,nodev,noexec,relatime - tmpfs shm rw,size=65536k
620 612 8:1 /var/lib/docker/containers/{ID}/hosts /etc/hosts rw,relatime - ext4 /dev/sda1 rw
"""


def line(root, file_system="ext4 /dev/sda1 rw", tags=""):
    return f"621 612 8:1 {root} {{}} rw,relatime{tags} - {file_system}\n"


DOCKER_ANONYMOUS = line(f"/var/lib/docker/volumes/{ID}/_data", tags=" master:1")
NAMED = line("/var/lib/docker/volumes/app_kafka/_data", tags=" master:1")
TMPFS = line("/", "tmpfs tmpfs rw,size=65536k")
DESKTOP_ANONYMOUS = line(f"/docker/volumes/{ID}/_data", "ext4 /dev/vda1 rw,discard", " master:24")
PODMAN_ANONYMOUS = line(f"{PODMAN}/{ID}/_data", "btrfs /dev/sda3 rw,seclabel,subvol=/home")
CONTAINERD_ANONYMOUS = line(f"{CONTAINERD}/{ID}/volumes/{ID}")
CRI_O_ANONYMOUS = line(
    f"/containers/storage/overlay-containers/{ID}/userdata/mounts/{ID}", "tmpfs tmpfs rw"
)
EMPTY_DIR = line(f"{POD}/volumes/kubernetes.io~empty-dir/data")

#: What the engine mounts for the image's VOLUME, and one kind of volume that its users mount.
ENGINES = {
    "docker-volume": (DOCKER_ANONYMOUS, NAMED),
    "docker-bind": (DOCKER_ANONYMOUS, line(r"/home/me/a\040-\040b/data")),
    "docker-own-disk": (line(f"/{ID}/_data"), line("/app_kafka/_data")),
    "docker-nfs": (DOCKER_ANONYMOUS, line("/", "nfs4 :/exports/kafka rw,vers=4.2")),
    "desktop-volume": (DESKTOP_ANONYMOUS, line("/docker/volumes/app_kafka/_data")),
    "desktop-mac": (DESKTOP_ANONYMOUS, line("/me/data", "fakeowner /run/host_mark/Users rw")),
    "desktop-windows": (DESKTOP_ANONYMOUS, line("/Users/me/data", r"9p C:\134 rw,aname=drvfs")),
    "podman": (PODMAN_ANONYMOUS, line(f"{PODMAN}/kafka/_data", "btrfs /dev/sda3 rw")),
    "kubernetes-claim": (CONTAINERD_ANONYMOUS, line("/", "ext4 /dev/nvme1n1 rw")),
    "kubernetes-sub-path": (CONTAINERD_ANONYMOUS, line("/kafka", "xfs /dev/sdb rw")),
    "kubernetes-cri-o": ("", EMPTY_DIR),
    "kubernetes-cri-o-bind": (CRI_O_ANONYMOUS, EMPTY_DIR),
}

IN_POD = IMAGE | {"KUBERNETES_SERVICE_HOST": "127.0.0.1"}
RUNTIMES = {
    "containerd": CONTAINERD_ANONYMOUS,
    "cri-o-bind": CRI_O_ANONYMOUS,
    "cri-dockerd": DOCKER_ANONYMOUS,
}
CLAIMS = {
    "csi-disk": line("/", "ext4 /dev/nvme1n1 rw"),
    "csi-directory": line(f"{POD}/volumes/kubernetes.io~csi/pvc-1/mount"),
    "sub-path": line("/kafka", "xfs /dev/sdb rw"),
    "nfs": line("/", "nfs4 nas:/exports/pvc-1 rw,vers=4.2"),
    "host-path": line("/mnt/kafka"),
    "kind": line(f"/var/lib/docker/volumes/{ID}/_data/local-path-provisioner/pvc-1"),
}
CLAIM = CLAIMS["csi-disk"]


def chosen(variables, mounts, files=(), anonymous=DOCKER_ANONYMOUS, **sources):
    """Translate `variables` in a container with `mounts`, which maps mount points to lines."""
    lines = sorted(({DATA: anonymous} | mounts).items())
    table = SYSTEM + "".join(text.format(point) for point, text in lines)
    found = translated(variables, {MOUNT_TABLE: table, **dict(files)}, **sources)
    assert found.values["log.dirs"] == found.data_directory.path
    return found


def unused(found):
    return [text.split()[3] for text in found.warnings if text.startswith("the volume at")]


@pytest.mark.parametrize("engine", ENGINES)
def test_new_node_uses_the_users_volume_whatever_its_variables(engine):
    anonymous, volume = ENGINES[engine]
    places = {each: each for each in (DATA, COMBINED, KAFKA_LOGS)}
    places |= dict.fromkeys(("/bitnami", "/bitnami/kafka", BITNAMI_DATA), BITNAMI_DATA)
    places |= {"/var/lib/kafka": IN_PARENT, "/kafka": IN_KAFKA, IN_KAFKA: IN_KAFKA}
    for variables in (IMAGE, BITNAMI):
        for point, directory in places.items():
            found = chosen(variables, {point: volume}, anonymous=anonymous)
            assert found.data_directory[:2] == (directory, f"a volume is mounted at {point}")
            assert (found.warnings, found.refusals) == ([], [])
        found = chosen(variables, {}, anonymous=anonymous)
        assert (found.data_directory.path, found.warnings) == (DATA, [])


@pytest.mark.parametrize(
    ("variables", "mounts", "read_only", "directory", "warned"),
    [
        (BITNAMI, {"/tmp": NAMED, "/bitnami/kafka/config": NAMED}, None, DATA, []),
        (IMAGE, {KAFKA_LOGS: TMPFS, "/bitnami": TMPFS, "/bitnami-old": NAMED}, None, DATA, []),
        (IMAGE, {KAFKA_LOGS: DOCKER_ANONYMOUS}, None, KAFKA_LOGS, []),
        (IMAGE, {"/tmp": TMPFS, KAFKA_LOGS: NAMED}, None, KAFKA_LOGS, []),
        (IMAGE, {DATA: NAMED, "/bitnami": NAMED}, None, DATA, ["/bitnami"]),
        (BITNAMI, {DATA: NAMED, "/bitnami": NAMED}, None, BITNAMI_DATA, [DATA]),
        (IMAGE, {DATA: TMPFS, KAFKA_LOGS: NAMED}, None, DATA, [KAFKA_LOGS]),
        (BITNAMI, {"/bitnami": TMPFS, DATA: NAMED}, None, BITNAMI_DATA, [DATA]),
        (BITNAMI, {"/bitnami": NAMED, DATA: NAMED}, BITNAMI_DATA, BITNAMI_DATA, [DATA]),
        (IMAGE, {"/bitnami": NAMED, KAFKA_LOGS: NAMED}, BITNAMI_DATA, KAFKA_LOGS, ["/bitnami"]),
        (IMAGE, {COMBINED: NAMED}, COMBINED, DATA, [COMBINED]),
        (IMAGE, {"/kafka": NAMED}, IN_KAFKA, DATA, ["/kafka"]),
        (IMAGE, {"/kafka": NAMED, KAFKA_LOGS: NAMED}, None, KAFKA_LOGS, ["/kafka"]),
        (IMAGE, {"/kafka": TMPFS}, None, DATA, []),
        (IMAGE, {"/var/lib/kafka": NAMED, DATA: NAMED}, None, DATA, []),
        (IMAGE, {"/var/lib/kafka": NAMED, DATA: ""}, None, IN_PARENT, []),
    ],
)
def test_choice_among_several_mounts(variables, mounts, read_only, directory, warned):
    found = chosen(variables, mounts, {read_only: READ_ONLY})
    assert (found.data_directory.path, unused(found)) == (directory, warned)


@pytest.mark.parametrize("directory", [DATA, COMBINED, KAFKA_LOGS])
def test_directory_with_data_comes_before_an_empty_volume(directory):
    found = chosen(BITNAMI, {"/bitnami": NAMED}, {f"{directory}/meta.properties": ""})
    assert found.data_directory == (directory, "it already holds data", False, directory == DATA)
    assert unused(found) == ["/bitnami"]


@pytest.mark.parametrize("point", ["/var/lib/kafka", "/kafka"])
def test_data_in_a_subdirectory_is_found_and_other_data_stays_in_place(point):
    for directory in (f"{point}/kafka-logs", DATA):
        files = {f"{directory}/{name}": "" for name in ("meta.properties", HAS_RUN)}
        found = chosen(IMAGE, {point: NAMED}, files)
        assert found.data_directory[:2] == (directory, "it already holds data")
        assert (unused(found), found.refusals) == ([point] * (directory == DATA), [])


@pytest.mark.parametrize(
    ("more", "mounts", "files", "advice"),
    [
        ({"KAFKA_LOG_DIRS": COMBINED}, {DATA: NAMED}, {}, f"Set log.dirs to {DATA}."),
        ({"KAFKA_LOG_DIRS": COMBINED}, {DATA: NAMED, "/tmp": TMPFS}, {}, f"one at {COMBINED}"),
        ({"KAFKA_LOG_DIRS": DATA}, {"/var/lib/kafka": NAMED}, {}, f"log.dirs to {IN_PARENT}."),
        ({"KAFKA_LOG_DIRS": "/a,/b"}, {DATA: NAMED, "/a": NAMED}, {}, "the data in /b "),
        (
            {"KAFKA_LOG_DIRS": "/a", "KAFKA_METADATA_LOG_DIR": "/b"},
            {DATA: NAMED},
            {},
            f"Set log.dirs and metadata.log.dir to {DATA}.",
        ),
        ({}, {"/kafka": NAMED}, {IN_KAFKA: READ_ONLY}, "Change the volume's owner"),
        ({}, {"/kafka": NAMED}, {f"{DATA}/meta.properties": "just formatted"}, IN_KAFKA),
    ],
)
def test_new_node_refuses_to_miss_a_volume(more, mounts, files, advice):
    (refusal,) = refusals_of(chosen(IMAGE | more, mounts, files))
    assert advice in refusal
    emulating = chosen(IMAGE | more | {"KAFKA_MINIKAFKA_EMULATE_KAFKA": "true"}, mounts, files)
    assert (len(unused(emulating)), refusals_of(emulating)) == (1, [])


@pytest.mark.parametrize(
    ("mounts", "files"),
    [
        ({"/kafka": NAMED.replace("rw,relatime", "ro,relatime")}, {}),
        ({"/kafka": EMPTY_DIR}, {}),
        ({"/kafka": DOCKER_ANONYMOUS}, {}),
        ({"/kafka": NAMED, "/srv": NAMED}, {}),
        ({"/kafka": NAMED, "/srv/data": TMPFS}, {}),
        ({"/kafka": NAMED}, {f"/srv/data/{HAS_RUN}": ""}),
    ],
)
def test_other_unused_volumes_only_cause_a_warning(mounts, files):
    found = chosen(IMAGE | {"KAFKA_LOG_DIRS": "/srv/data"}, mounts, files)
    assert (unused(found), refusals_of(found)) == (["/kafka"], [])


@pytest.mark.parametrize(
    ("more", "warned"),
    [
        ({"KAFKA_LOG_DIRS": COMBINED}, ["/bitnami"]),
        ({"KAFKA_LOG_DIRS": "/own,/bitnami/logs"}, []),
        ({"KAFKA_LOG_DIRS": "/own", "KAFKA_METADATA_LOG_DIR": "/bitnami/metadata"}, []),
    ],
)
def test_log_dirs_comes_first(more, warned):
    found = chosen(BITNAMI | more, {"/bitnami": NAMED}, {f"{DATA}/meta.properties": ""})
    assert found.data_directory == (more["KAFKA_LOG_DIRS"], "log.dirs is set", False, False)
    assert unused(found) == warned


def test_choice_is_the_same_with_the_file_that_was_written_from_it():
    first = chosen(BITNAMI, {KAFKA_LOGS: NAMED})
    again = chosen(BITNAMI, {KAFKA_LOGS: NAMED}, file=first.values)
    assert again.data_directory == first.data_directory


@pytest.mark.parametrize(
    ("variables", "mounts", "is_linked"),
    [
        (BITNAMI, {}, True),
        (BITNAMI, {DATA: NAMED, "/bitnami/kafka/config": NAMED}, True),
        (BITNAMI, {"/bitnami": NAMED}, False),
        (IMAGE, {}, False),
    ],
)
def test_bitnamis_path_becomes_a_link_only_outside_volumes(variables, mounts, is_linked):
    assert chosen(variables, mounts).data_directory.needs_bitnami_link == is_linked


@pytest.mark.parametrize(("target", "directory"), [(DATA, DATA), ("/own", BITNAMI_DATA)])
def test_data_is_found_through_a_link(target, directory):
    files = {f"{BITNAMI_DATA}/meta.properties": "", f"{BITNAMI_DATA} ->": target}
    assert chosen(BITNAMI, {}, files).data_directory.path == directory


def test_mount_table_with_escapes_hidden_mounts_and_garbage():
    table = NAMED.format(KAFKA_LOGS) + TMPFS.format("/tmp") + NAMED.format(r"/a\040b") + "1 2 - x\n"
    mounts = parse_mounts(table + TMPFS.format("/"))
    assert mount_of(KAFKA_LOGS, mounts).point == "/tmp"
    assert mount_of("/a b/c", mounts).point == "/a b"
    assert mount_of(DATA, mounts) is None


@pytest.mark.parametrize("runtime", RUNTIMES)
@pytest.mark.parametrize("claim", CLAIMS)
def test_new_node_in_a_pod_refuses_to_hide_a_claim(runtime, claim):
    anonymous, volume = RUNTIMES[runtime], CLAIMS[claim]
    for point in ("/var/lib/kafka", "/var/lib"):
        # Without log.dirs, the hidden directory may have records from a runtime that hid nothing.
        for more in ({}, {"KAFKA_LOG_DIRS": DATA}):
            with pytest.raises(VariableError, match=f"at {point}, .* at {DATA} .*subPath: data"):
                chosen(IN_POD | more, {point: volume}, anonymous=anonymous)
        # The claim is at the right place, instead of the image's volume or on top of it.
        for lines in (volume, anonymous.format(DATA) + volume):
            assert not chosen(IN_POD, {point: volume, DATA: lines}).warnings
        beside = IN_POD | {"KAFKA_LOG_DIRS": "/var/lib/kafka/data-0"}
        assert not chosen(beside, {point: volume}, anonymous=anonymous).warnings
    has_run = {f"{IN_PARENT}/{name}": "" for name in ("meta.properties", HAS_RUN)}
    for more, files, covering in (
        ({"KAFKA_LOG_DIRS": IN_PARENT}, {}, anonymous),
        ({}, has_run, anonymous),
        ({}, {}, ""),
    ):
        found = chosen(IN_POD | more, {"/var/lib/kafka": volume}, files, covering)
        assert (found.data_directory.path, found.warnings) == (IN_PARENT, [])
    assert chosen(IMAGE, {"/var/lib": volume}, anonymous=anonymous).data_directory.path == DATA


@pytest.mark.parametrize(
    ("more", "files"),
    [
        ({"KAFKA_LOG_DIRS": f"{DATA}/logs"}, {}),
        ({"KAFKA_LOG_DIRS": f"/var/lib/kafka/a,{DATA}"}, {}),
        ({"KAFKA_LOG_DIRS": "/var/lib/kafka/a", "KAFKA_METADATA_LOG_DIR": DATA}, {}),
        ({"KAFKA_LOG_DIRS": "/link"}, {"/link ->": DATA}),
        ({"KAFKA_CFG_NODE_ID": "1"}, {}),
        ({}, {f"{DATA}/meta.properties": "the start command has just formatted it"}),
    ],
)
def test_hidden_claim_is_found_however_the_directory_was_chosen(more, files):
    with pytest.raises(VariableError, match="Mount the claim"):
        chosen(IN_POD | more, {"/var/lib/kafka": CLAIM}, files)


@pytest.mark.parametrize(
    ("mounts", "files", "event"),
    [
        ({}, {}, "the container restarts"),
        ({DATA: ""}, {}, "the container restarts"),
        ({"/var/lib/kafka": EMPTY_DIR}, {}, "the pod is deleted"),
        ({"/var/lib/kafka": TMPFS}, {}, "the container restarts"),
        ({"/var/lib": CLAIM, "/var/lib/kafka": EMPTY_DIR}, {}, "the pod is deleted"),
        ({"/var/lib/kafka-old": CLAIM}, {}, "the container restarts"),
        (
            {"/var/lib/kafka": CLAIM},
            [f"{DATA}/{HAS_RUN}", f"{DATA}/meta.properties"],
            "the container",
        ),
        ({DATA: EMPTY_DIR}, {}, "the pod is deleted"),
        ({"/var/lib/kafka": CLAIM, DATA: EMPTY_DIR}, {}, "the pod is deleted"),
        ({"/var/lib/kafka": CLAIM, DATA: ""}, {}, None),
        ({"/var/lib/kafka": CLAIM, "/bitnami": CLAIM}, {}, None),
    ],
)
def test_node_in_a_pod_otherwise_only_warns(mounts, files, event):
    found = chosen(IN_POD, mounts, dict.fromkeys(files, ""))
    losses = [text for text in found.warnings if "is lost when" in text]
    assert [event in text for text in losses] == ([True] if event else [])
