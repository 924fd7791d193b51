"""Describes a fault, lists those that every run tries, and draws random ones."""

import errno
from collections import defaultdict
from collections.abc import Iterator, Mapping
from enum import IntEnum
from random import Random
from typing import NamedTuple, Self

FOREVER_MS = 99_999_999
_JOURNAL_FILE = "/journal+*/N"


class Mode(IntEnum):
    """What the interposer does with a call."""

    OFF = 0
    RECORD = 1
    FAIL = 2
    LATE = 3
    """The call takes effect and then reports the error, as it can on NFS."""
    SHORT = 4
    """The call transfers only a part of the bytes."""
    PARTIAL = 5
    """The call is short and the next one fails, as at a bad block or on a disk that fills up."""


class Call(NamedTuple):
    """A kind of call that the node makes in a step of the script."""

    step: str
    name: str
    subject: str


class Fault(NamedTuple):
    """From the beginning of `step` on, the `occurrence`th `call` on `subject` fails.

    So do all further ones for `duration_ms`. `subject` may contain wildcards. `error` has one of
    the forms `EIO`, `late-EIO`, `partial-EIO` and `short`. `ending` is `stop` or `kill`, and says
    how the node is restarted afterwards.
    """

    step: str
    call: str
    subject: str
    error: str
    occurrence: int = 1
    duration_ms: int = 0
    ending: str = "stop"

    @classmethod
    def parse(cls, text: str) -> Self:
        step, call, subject, error, occurrence, duration_ms, ending = text.split()
        return cls(step, call, subject, error, int(occurrence), int(duration_ms), ending)

    def __str__(self) -> str:
        return " ".join(map(str, self))

    @property
    def mode(self) -> Mode:
        return Mode.__members__.get(self.error.partition("-")[0].upper(), Mode.FAIL)

    @property
    def error_number(self) -> int:
        return 0 if self.mode is Mode.SHORT else int(getattr(errno, self.error.split("-")[-1]))


def _always(call: str, error: str, subject: str = "*") -> Fault:
    return Fault("start", call, subject, error, duration_ms=FOREVER_MS)


KNOWN = (
    # A node that mishandles these loses records, formats a used directory, or blocks a partition.
    *(Fault("clean", "stat", "/compacted-N/N.log.cleaned", "EIO", n) for n in (1, 2)),
    *(Fault("recover", "pread", "/large-N/N.log", "short", n) for n in (2, 3)),
    Fault("recover", "pread", "/large-N/N.log", "partial-EIO", 2),
    *(Fault("restart", "stat", "/meta.properties", "EIO", n) for n in (1, 2)),
    Fault("produce", "sync_file_range", "*", "ENOSPC"),
    Fault("produce", "pthread_create", "-", "EAGAIN", duration_ms=1500),
    # The first round enlarges the journal, and later ones overwrite it. The large batches of
    # `produce` bypass it, so that step writes only the headers of checkpoints.
    *(
        Fault(step, call, _JOURNAL_FILE, error, ending="kill")
        for step in ("create", "transact", "produce")
        for call, error in (
            ("pwrite", "EIO"),
            ("pwrite", "partial-ENOSPC"),
            ("fdatasync", "EIO"),
            ("fdatasync", "ENOSPC"),
        )
    ),
    Fault("recover", "pread", _JOURNAL_FILE, "EIO"),
    Fault("recover", "fadvise", "/large-N/N.log", "ENOMEM", ending="kill"),
    # The error of this call has no file name of its own.
    Fault("start", "close", "/.lock", "late-EIO"),
    # The kernel, the file system or a sandbox lacks a call.
    _always("fadvise", "ENOSYS"),
    _always("madvise", "EINVAL"),
    _always("mincore", "ENOSYS"),
    _always("fallocate", "EOPNOTSUPP"),
    _always("sync_file_range", "ENOSYS"),
    _always("preadv", "EOPNOTSUPP"),
    _always("sendfile", "EINVAL"),
    _always("sendfile", "EPERM"),
    _always("statfs", "ENOSYS"),
    _always("flock", "ENOLCK"),
    _always("fcntl", "EINVAL", "/*"),
    _always("fsync", "EINVAL", "/"),
    _always("fsync", "EINVAL", "/*-N"),
    _always("fdatasync", "EINVAL"),
    _always("ftruncate", "EPERM"),
    _always("setsockopt", "ENOPROTOOPT", "socket"),
    # Every transfer is short.
    *(_always(call, "short") for call in ("read", "pread", "preadv")),
    *(_always(call, "short") for call in ("write", "pwrite", "sendfile")),
)

# The errors after which a node continues have the most ways to go wrong, so some are listed twice.
_READING = "EIO ENOMEM EINTR short short partial-EIO"
_WRITING = "EIO ENOSPC ENOSPC EDQUOT late-EIO short partial-EIO partial-ENOSPC"
_CHANGING = "EIO ENOSPC ENOSPC EACCES EROFS late-EIO"
_FLUSHING = "EIO ENOSPC EDQUOT EINTR"
_INSPECTING = "EIO ESTALE EACCES ENOMEM"
_ERRORS = {
    "open": "EIO EMFILE ENFILE ENOSPC ENOSPC EACCES ENOMEM ESTALE",
    "opendir": "EIO EMFILE EACCES ENOMEM",
    "close": "late-EIO late-ENOSPC",  # Linux always releases the descriptor.
    **dict.fromkeys(("stat", "fstat", "statfs", "readdir"), _INSPECTING),
    **dict.fromkeys(("mkdir", "rename", "link", "unlink", "rmdir", "ftruncate"), _CHANGING),
    **dict.fromkeys(("fsync", "fdatasync", "syncfs", "sync_file_range"), _FLUSHING),
    **dict.fromkeys(("read", "pread", "preadv", "sendfile"), _READING),
    **dict.fromkeys(("write", "pwrite"), _WRITING),
    **dict.fromkeys(("flock", "fcntl"), "ENOLCK EINVAL"),
    **dict.fromkeys(("fadvise", "madvise", "mincore", "mmap"), "ENOMEM EINVAL EAGAIN"),
    "fallocate": "ENOSPC EIO EINTR",
    "socket": "EMFILE ENOBUFS",
    "setrlimit": "EPERM",
    "pthread_create": "EAGAIN",
}
_SOCKET_ERRORS = {
    **dict.fromkeys(("read", "write"), "ECONNRESET ETIMEDOUT ENOBUFS EAGAIN EINTR short"),
    **dict.fromkeys(("setsockopt", "getsockopt"), "EINVAL ENOBUFS"),
    "listen": "EADDRINUSE",
    "accept": "EMFILE ENFILE ENOMEM ECONNABORTED EPROTO",
    "connect": "ECONNREFUSED EADDRNOTAVAIL ENETUNREACH",
    "getpeername": "ENOTCONN",
    "fcntl": "EMFILE",  # It duplicates descriptors.
}
_DURATIONS_MS = (0, 0, 0, 0, 0, 0, 200, 1500)


def random_faults(counts: Mapping[Call, int], random: Random) -> Iterator[Fault]:
    """Yield faults of the calls that a run without faults has made, with errors that fit them.

    A function is drawn by the square root of its number of kinds of calls. Most trials thus go to
    the functions with many uses, but the rare ones are tried too.
    """
    by_name = defaultdict(list)
    for call in sorted(filter(_errors_of, counts)):
        by_name[call.name].append(call)
    groups = list(by_name.values())
    weights = [len(group) ** 0.5 for group in groups]
    while True:
        call = random.choice(random.choices(groups, weights)[0])
        error, occurrence = random.choice(_errors_of(call)), random.randint(1, counts[call])
        duration_ms, ending = random.choice(_DURATIONS_MS), random.choice(("stop", "kill"))
        yield Fault(*call, error, occurrence, duration_ms, ending)


def _errors_of(call: Call) -> list[str]:
    return (_SOCKET_ERRORS if call.subject == "socket" else _ERRORS).get(call.name, "").split()
