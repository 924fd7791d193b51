"""The exception that experiments and reports raise."""

from minikafka.extras import install_hint


class ExperimentError(Exception):
    """Raised when an experiment cannot be run to its end, or its report cannot be written."""


def missing_extra(package: str) -> ExperimentError:
    """Return an error that explains how to install a missing package of the `bench` extra."""
    return ExperimentError(
        f"{package} is not installed; this command needs {install_hint('bench')}"
    )
