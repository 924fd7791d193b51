"""The exception that experiments and reports raise."""

from minikafka.extras import install_hint


class ExperimentError(Exception):
    """An experiment or a report cannot be completed."""


def missing_extra(package: str) -> ExperimentError:
    """Return an error that explains how to install a missing package of the `bench` extra."""
    return ExperimentError(
        f"{package} is not installed; this command needs {install_hint('bench')}"
    )
