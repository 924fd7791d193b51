"""Chooses the data directory of a node in a container (docs/design/platforms.md#data-directory).

Kafka's images keep their data in different directories, and compose files mix the variables of
several images. The variables therefore say less about the right directory than the mounts do.

The node recognizes the image's anonymous volume by its path in the mount table. With an engine that
names such volumes differently, it takes that volume for the user's, and may warn about the right
one instead of using it.

A new node refuses to start if its data would be lost although the user has mounted a volume that
could keep it. A node that has run only warns, because it must serve its data until that is copied.

In a pod, the runtime mounts the anonymous volume over a claim at a parent directory, and deletes it
with the container. A new node refuses to store its data there. It does not move to `kafka-logs`
unasked either, because the covered directory has records if the claim was used with a runtime that
mounts no anonymous volume. The mount table does not say which volumes are claims, so every volume
counts as one, except for those that the kubelet keeps in memory or deletes with the pod.

Bitnami's directory is not a link in the image, because Docker would copy the link into a new
volume, which would then stay empty.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from minikafka.server.settings.environment.draft import Draft, Files, VariableError
from minikafka.server.settings.mounts import Mount, is_within, mount_of, parse_mounts

DATA: Final = "/var/lib/kafka/data"
BITNAMI_DATA: Final = "/bitnami/kafka/data"
#: People also mount volumes for the data here, and the node then uses a subdirectory. The anonymous
#: volume hides `DATA` in the first, and the second is that of wurstmeister/kafka.
_SUBDIRECTORIES: Final = {point: f"{point}/kafka-logs" for point in ("/var/lib/kafka", "/kafka")}
_DIRECTORIES: Final = (
    DATA,
    BITNAMI_DATA,
    "/tmp/kraft-combined-logs",
    "/tmp/kafka-logs",
    *_SUBDIRECTORIES.values(),
)

#: A node that has run leaves one of these files. meta.properties proves nothing, because many start
#: commands format the directory in each new container.
_SIGNS_OF_USE: Final = ("__cluster_metadata-0/quorum-state", "recovery-point-offset-checkpoint")


class DataDirectory(NamedTuple):
    """Where a node in a container stores its data, and why.

    Attributes:
        needs_bitnami_link: Whether `BITNAMI_DATA` should become a link to `path`, for scripts that
            were written for Bitnami's image.
        is_mounted: Whether all data is on mounts, and none in the container's own file system.
    """

    path: str
    reason: str
    needs_bitnami_link: bool = False
    is_mounted: bool = True


def choose_data_directory(draft: Draft, *, is_bitnami: bool) -> DataDirectory | None:
    """In a container, give `log.dirs` its default and report the volumes that stay unused.

    Return None outside a container. Raises `VariableError` if the image's volume hides a claim from
    a new node in a pod.
    """
    if not draft.in_image:
        return None
    files, mounts = draft.files, parse_mounts(draft.files.mount_table())
    usual = BITNAMI_DATA if is_bitnami else DATA
    chosen = _holding_data(files, usual) or _for_new_node(files, mounts, usual)
    if is_default := not draft.values.keys() & {"log.dirs", "log.dir"}:
        draft.values["log.dirs"] = chosen.path
    key = "log.dirs" if "log.dirs" in draft.values else "log.dir"
    # Confluent's start script writes the choice into a file, and starts the node with that file.
    if draft.words(key) != (chosen.path,):
        chosen = DataDirectory(draft.values[key], f"{key} is set")
    elif is_bitnami and chosen.path != BITNAMI_DATA and mount_of(BITNAMI_DATA, mounts) is None:
        chosen = chosen._replace(needs_bitnami_link=True)
    keys = {files.real_path(e): k for k in (key, "metadata.log.dir") for e in draft.words(k)}
    used = list(keys)
    is_new = not any(files.exists(f"{path}/{name}") for path in used for name in _SIGNS_OF_USE)
    if draft.in_pod:
        if is_new:
            is_beside = is_default and chosen.path == _SUBDIRECTORIES["/var/lib/kafka"]
            _require_no_hidden_claim(key, [DATA] if is_beside else used, mounts)
        draft.warnings += _ephemeral_warnings(used, mounts)
    exposed = {path: keys[path] for path in used if not _has_own_volume(path, mounts)}
    for volume, directory in _offered(mounts).items():
        if not any(_is_stored_on(path, volume.point, mounts) for path in used):
            draft.warnings.append(_unused_warning(files, volume.point, directory, chosen))
            if is_new and exposed and volume.outlives_pod and not volume.is_read_only:
                draft.refusals.append(_unused_refusal(files, volume.point, directory, exposed))
    return chosen._replace(is_mounted=all(mount_of(path, mounts) for path in used))


def _holding_data(files: Files, usual: str) -> DataDirectory | None:
    for path in (usual, *_DIRECTORIES):
        if files.exists(f"{path}/meta.properties"):
            target = files.real_path(path)  # An earlier start may have made Bitnami's path a link.
            return DataDirectory(
                target if target in _DIRECTORIES else path, "it already holds data"
            )
    return None


def _for_new_node(files: Files, mounts: Sequence[Mount], usual: str) -> DataDirectory:
    """Choose the directory of a node that has no data. `usual` is the data directory of the image
    that the variables were written for.
    """
    mount = mount_of(usual, mounts)
    if mount is not None and mount.is_in_memory and not mount.is_anonymous:
        return DataDirectory(usual, f"a {mount.file_system} is mounted at {mount.point}")
    for path in (usual, *_DIRECTORIES):
        volume = _users_volume(path, mounts)
        # A volume at the usual place is certainly meant for the data. If the node cannot write
        # there, it must fail at startup instead of storing its data elsewhere.
        if volume is not None and (path == usual or files.is_writable(path)):
            return DataDirectory(path, f"a volume is mounted at {volume.point}")
    return DataDirectory(DATA, "it is the default, and no writable volume is at a known data path")


def _users_volume(directory: str, mounts: Sequence[Mount]) -> Mount | None:
    """Return the volume that the user has mounted for one of `_DIRECTORIES`, if there is one."""
    mount = mount_of(directory, mounts)
    if mount is None or mount.is_in_memory or (directory == DATA and mount.is_anonymous):
        return None
    # Bitnami's manual mounts a parent directory. A mount at /tmp or /var/lib has other purposes.
    is_for_data = directory in (mount.point, BITNAMI_DATA, _SUBDIRECTORIES.get(mount.point))
    return mount if is_for_data else None


def _offered(mounts: Sequence[Mount]) -> dict[Mount, str]:
    """Map each volume that seems meant for data to a data directory on it."""
    return {volume: path for path in _DIRECTORIES if (volume := _users_volume(path, mounts))}


def _has_own_volume(path: str, mounts: Sequence[Mount]) -> bool:
    """Return whether `path` is on a lasting volume, or the user has mounted a temporary one at
    exactly that path, which shows that the data may be lost.
    """
    mount = mount_of(path, mounts)
    if mount is None:
        return False
    return mount.outlives_pod or (mount.point == path and not mount.is_anonymous)


def _is_stored_on(path: str, point: str, mounts: Sequence[Mount]) -> bool:
    """Return whether `path` is on the volume at `point`, or on a volume that the user has mounted
    within that one.
    """
    mount = mount_of(path, mounts)
    if mount is None or not is_within(mount.point, point):
        return False
    return mount.point == point or not mount.is_anonymous


def _unused_warning(files: Files, point: str, directory: str, chosen: DataDirectory) -> str:
    if files.is_writable(directory):
        advice = f"To use the volume, move any data to {directory} and set log.dirs to that path"
    else:
        advice = "This user cannot write to the volume; check its owner and mount options"
    return f"the volume at {point} is not used, because the data is in {chosen.path}. {advice}"


def _unused_refusal(files: Files, point: str, directory: str, exposed: dict[str, str]) -> str:
    """`exposed` maps each directory that would be lost to the setting that names it."""
    path = next(iter(exposed))
    if files.is_writable(directory):
        advice = f"Set {' and '.join(dict.fromkeys(exposed.values()))} to {directory}"
    else:
        advice = "Change the volume's owner, because this user cannot write to it"
    return (
        f"the volume at {point} is not used, so the data in {path} would be lost with the "
        f"container. {advice}. If the volume has another purpose, mount it read-only, or mount "
        f"another one at {DATA if is_within(path, DATA) else path}"
    )


def _require_no_hidden_claim(key: str, used: Sequence[str], mounts: Sequence[Mount]) -> None:
    """Raise `VariableError` if one of the directories in `used` is on the image's volume, and would
    be on a claim without that volume.
    """
    beneath = mount_of(DATA, [each for each in mounts if each.point != DATA])
    if beneath is None or not beneath.outlives_pod:
        return
    for path in used:
        mount = mount_of(path, mounts)
        if mount is not None and mount.point == DATA and mount.is_anonymous:
            raise VariableError(
                key,
                f"{path} is not on the claim at {beneath.point}, because the image's own volume "
                f"covers {DATA}. Kubernetes would delete the data whenever the container restarts. "
                f"Mount the claim at {DATA} instead, with `subPath: data` if it already has a "
                "directory of that name",
            )


def _ephemeral_warnings(used: Sequence[str], mounts: Sequence[Mount]) -> list[str]:
    """Return a warning for each of a pod's directories in `used` that is not on a claim."""
    warnings = []
    for path in used:
        mount = mount_of(path, mounts)
        if mount is None or mount.is_anonymous:
            event = "the container restarts"
        elif not mount.outlives_pod:
            event = "the pod is deleted"
        else:
            continue
        warnings.append(
            f"the data in {path} is lost when {event}. To keep it, mount a persistent volume claim "
            f"at {DATA if is_within(path, DATA) else path}"
        )
    return warnings
