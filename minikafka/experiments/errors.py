"""The exception that experiments and reports raise."""

from minikafka.extras import package_hint


class ExperimentError(Exception):
    """Raised when an experiment cannot be run to its end, or its report cannot be written."""


def missing_extra(package: str) -> ExperimentError:
    """Return an error that explains how to install a missing package of the `bench` extra."""
    hint = package_hint("bench", package)
    return ExperimentError(f"{package} is not installed, and this command needs it: {hint}")
