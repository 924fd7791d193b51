"""Creates a control group with a memory limit below this process's own group, in version 1 or 2."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

_ROOT = Path("/sys/fs/cgroup")


@contextmanager
def limited_group(limit_bytes: int) -> Iterator[Path]:
    """Yield the directory of a new group that has the limit and cannot swap. This needs root."""
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    own = {name: path.lstrip("/") for _, names, path in lines for name in names.split(",")}
    with ExitStack() as stack:
        if "memory" in own:
            # A container may have its own group mounted in place of the root.
            nested = _ROOT / "memory" / own["memory"]
            group = stack.enter_context(_child(nested if nested.exists() else _ROOT / "memory"))
            (group / "memory.limit_in_bytes").write_text(str(limit_bytes))
            (group / "memory.swappiness").write_text("0")
        else:
            stack.enter_context(_delegating_memory(_ROOT / own[""]))
            group = stack.enter_context(_child(_ROOT / own[""]))
            (group / "memory.max").write_text(str(limit_bytes))
            if (swap := group / "memory.swap.max").exists():
                swap.write_text("0")
        yield group


@contextmanager
def _child(parent: Path, name: str = "node") -> Iterator[Path]:
    group = parent / f"minikafka-{os.getpid()}-{name}"
    group.mkdir()
    try:
        yield group
    finally:
        group.rmdir()


@contextmanager
def _delegating_memory(group: Path) -> Iterator[None]:
    """Let the children of a version 2 group have memory limits.

    Only a group without processes can do so, so they are in a child of their own meanwhile.
    """
    control = group / "cgroup.subtree_control"
    if "memory" in control.read_text().split():
        yield
        return
    with ExitStack() as stack:
        if (group / "cgroup.type").exists():  # The root lacks this file, and is exempt.
            leaf = stack.enter_context(_child(group, "callers"))
            stack.callback(_move_processes, leaf, group)
            _move_processes(group, leaf)
        control.write_text("+memory")
        stack.callback(control.write_text, "-memory")
        yield


def _move_processes(source: Path, target: Path) -> None:
    for pid in (source / "cgroup.procs").read_text().split():
        with suppress(ProcessLookupError):
            (target / "cgroup.procs").write_text(pid)
