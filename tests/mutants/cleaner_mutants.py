"""Bugs that make compaction raise an exception, which the cleaner must not report as corruption."""

import pytest

_PACKAGE = "minikafka.server.log.compaction"


def overflow_delete_horizon(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(f"{_PACKAGE}.compaction_pass._NEVER_MS", 1 << 64)


def raise_index_error_in(function: str, patch: pytest.MonkeyPatch) -> None:
    patch.setattr(f"{_PACKAGE}.{function}", lambda *given: given[9])
