"""The directory tree of a simulated disk, and the journal of directory changes that are not durable
yet.

`fsync_dir` makes the changes of one directory durable, in order. At a power loss, each directory
keeps its changes up to some point and loses the later ones. A rename is a single change, even
between two directories.

There is one exception to that order, which btrfs has shown: a directory can lose the creation of a
file, and keep the later renames of other files.
"""

import errno
import os
import re
from collections.abc import Callable, Iterator

from minikafka.sim.inode import DirectoryNode, FileNode, Loss, Node

_DEVICE_NAME = re.compile(r"(?i)(con|prn|aux|nul|com[1-9]|lpt[1-9])(\.|$)")
_OVERTAKING_SHARE = 0.5
"""The share of the directories in which renames survive the loss of earlier creations."""

Edit = tuple[DirectoryNode, str, Node | None]
"""A change of one directory entry, as (directory, name, node). The node is None if the entry is
removed.
"""


def os_error(number: int, path: str) -> OSError:
    """Return the `OSError` subclass instance that the operating system would raise for an errno."""
    return OSError(number, os.strerror(number), path)


class Names:
    """The directory tree of a simulated disk. Paths are separated by `/`, and the root always
    exists.

    If `follows_windows_rules` is true, lookups ignore case, and the names of devices are refused.
    """

    __slots__ = ("_changes", "_journal", "follows_windows_rules", "root")

    def __init__(self, root: DirectoryNode) -> None:
        self.root = root
        self.follows_windows_rules = False
        self._journal: dict[int, tuple[Edit, ...]] = {}
        self._changes = 0

    # -- lookups ----------------------------------------------------------------------------------

    def find(self, path: str) -> Node | None:
        """Return the file or directory at `path`, or None if there is none."""
        node: Node | None = self.root
        for part in _parts(path):
            if not isinstance(node, DirectoryNode):
                return None
            node = node.names.get(self._stored_name(node, part))
        return node

    def _stored_name(self, directory: DirectoryNode, name: str) -> str:
        if not self.follows_windows_rules or name in directory.names:
            return name
        return next((found for found in directory.names if found.lower() == name.lower()), name)

    def numbers_below(self, path: str) -> Iterator[int]:
        """Yield the inode numbers of the file or directory at `path` and of everything below it."""
        waiting = [self.find(path)]
        while waiting:
            if (node := waiting.pop()) is not None:
                yield node.number
                if isinstance(node, DirectoryNode):
                    waiting += node.names.values()

    def file(self, path: str) -> FileNode:
        """Return the file at `path`, or raise the same errors as open(2)."""
        node = self.find(path)
        if node is None:
            raise os_error(errno.ENOENT, path)
        if isinstance(node, DirectoryNode):
            raise os_error(errno.EISDIR, path)
        return node

    def directory(self, path: str) -> DirectoryNode:
        """Return the directory at `path`, or raise the same errors as opendir(3)."""
        node = self.find(path)
        if node is None:
            raise os_error(errno.ENOENT, path)
        if isinstance(node, FileNode):
            raise os_error(errno.ENOTDIR, path)
        return node

    def parent(self, path: str) -> tuple[DirectoryNode, str]:
        """Return the parent directory of `path` and the last component of the path."""
        above, _, name = path.rstrip("/").rpartition("/")
        if self.follows_windows_rules and _DEVICE_NAME.match(name):
            raise os_error(errno.EINVAL, path)
        directory = self.directory(above)
        return directory, self._stored_name(directory, name)

    # -- changing ---------------------------------------------------------------------------------

    def change(self, *edits: Edit) -> None:
        """Add or remove directory entries in one atomic change, which is visible immediately but is
        not durable yet.
        """
        for directory, name, node in edits:
            if node is None:
                del directory.names[name]
            else:
                directory.names[name] = node
        self._journal[self._changes] = edits
        self._changes += 1

    def rename(self, source: str, target: str) -> Node | None:
        """Rename a file or directory, and return the node that it replaces, if any."""
        node = self.find(source)
        if node is None:
            raise os_error(errno.ENOENT, source)
        from_directory, from_name = self.parent(source)
        to_directory, to_name = self.parent(target)
        replaced = to_directory.names.get(to_name)
        if replaced is node:
            return None
        if isinstance(replaced, DirectoryNode):
            if isinstance(node, FileNode):
                raise os_error(errno.EISDIR, target)
            if replaced.names:
                raise os_error(errno.ENOTEMPTY, target)
        elif replaced is not None and isinstance(node, DirectoryNode):
            raise os_error(errno.ENOTDIR, target)
        self.change((to_directory, to_name, node), (from_directory, from_name, None))
        return replaced

    # -- durability -------------------------------------------------------------------------------

    @property
    def changes(self) -> int:
        """The number of changes to directory entries so far, which is also the sequence number of
        the next change.
        """
        return self._changes

    def sync(self, directory: DirectoryNode, before: int) -> None:
        """Make the changes to a directory durable if their sequence number is below `before`.

        If a change also involves a second directory, the earlier changes of that directory become
        durable too.
        """
        wanted = {directory.number}
        taken = []
        for change in reversed([change for change in self._journal if change < before]):
            concerned = {edited.number for edited, _, _ in self._journal[change]}
            if concerned & wanted:
                wanted |= concerned
                taken.append(change)
        for change in reversed(taken):
            _apply(self._journal.pop(change))

    def surely(self, path: str) -> Node | None:
        """Return the file or directory that would be at `path` after any power loss, or None if
        that is uncertain.
        """
        unsure = {
            (edited.number, name) for edits in self._journal.values() for edited, name, _ in edits
        }
        node: Node | None = self.root
        for part in _parts(path):
            if not isinstance(node, DirectoryNode) or (node.number, part) in unsure:
                return None
            node = node.durable.get(part)
        return node

    def lose_power(
        self, loss: Loss, random: Callable[[], float], reorder: Callable[[], float]
    ) -> None:
        """Apply a power loss. Each directory keeps its unflushed changes up to a point that
        `random` chooses. `reorder` chooses the later renames that survive too.
        """
        lost: dict[int, list[tuple[Edit, ...]]] = {}
        counts: dict[int, int] = {}
        for edits in self._journal.values():
            for number in {edited.number: None for edited, _, _ in edits}:
                counts[number] = counts.get(number, 0) + 1
        for number, count in counts.items():
            share = {"lose": 0.0, "keep": 1.0}.get(loss)
            counts[number] = round((random() if share is None else share) * count)
        for edits in self._journal.values():
            concerned = {edited.number: None for edited, _, _ in edits}
            if all(counts[number] > 0 for number in concerned):
                _apply(edits)
                for number in concerned:
                    counts[number] -= 1
            else:
                for number in concerned:
                    counts[number] = 0
                    lost.setdefault(number, []).append(edits)
        for changes in lost.values():
            if loss == "mixed" and reorder() < _OVERTAKING_SHARE:
                _keep_renames(changes[: round(2 * reorder() * len(changes))])
        nodes = self.walk()
        self._journal.clear()
        for node in nodes:
            if isinstance(node, DirectoryNode):
                node.names = dict(node.durable)

    def walk(self) -> list[Node]:
        """Return every file and directory that is visible now or could be visible after a power
        loss.
        """
        seen: dict[int, Node] = {}
        waiting: list[Node] = [self.root]
        for edits in self._journal.values():
            waiting += [node for _, _, node in edits if node is not None]
        while waiting:
            node = waiting.pop()
            if node.number not in seen:
                seen[node.number] = node
                if isinstance(node, DirectoryNode):
                    waiting += node.names.values()
                    waiting += node.durable.values()
        return list(seen.values())


def _keep_renames(changes: list[tuple[Edit, ...]]) -> None:
    """Apply the renames of existing files among one directory's lost `changes`.

    They pass only the creations of files, and the renames of those. Any other change stops them.
    """
    created: set[int] = set()
    for edits in changes:
        directory, _, node = edits[0]
        if not isinstance(node, FileNode) or edits[-1][0] is not directory:
            return
        if len(edits) == 1:
            created.add(node.number)
        elif node.number not in created:
            _apply(edits)


def _apply(edits: tuple[Edit, ...]) -> None:
    for directory, name, node in edits:
        if node is None:
            directory.durable.pop(name, None)
        else:
            directory.durable[name] = node


def _parts(path: str) -> list[str]:
    return [part for part in path.split("/") if part]
