"""The errors of experiments."""

from minikafka.extras import install_hint


class ExperimentError(Exception):
    """An experiment or a report cannot be completed; the message says why."""


def missing_extra(package: str) -> ExperimentError:
    """The error for a package of the `bench` extra that is not installed."""
    return ExperimentError(f"{package} is not installed; it comes with {install_hint('bench')}")
