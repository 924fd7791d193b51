"""The errors of formatting with options."""

from minikafka.server.raft_runtime.storage import StorageError


class FormatError(StorageError):
    """Raised when the options do not suit the node's settings, its directories or this version."""


class OptionError(FormatError):
    """Raised when an option is malformed, or contradicts another option."""
