"""The exceptions of the test kit. Invalid arguments raise ValueError or TypeError instead."""


class ClusterError(Exception):
    """The test cluster failed to start or could not carry out an operation."""


class NotReadyError(ClusterError):
    """The test cluster is not yet in the state that an operation needs. For example, a node is
    still starting, or a partition has no leader.

    The test kit retries operations that raise this error.
    """


class StuckError(NotReadyError):
    """The condition of a wait is not met, for a reason that more time is unlikely to remove."""


class NotStartedError(ClusterError, AttributeError):
    """The test cluster has not been started, so it lacks an attribute that the caller needs."""


class WaitTimeout(AssertionError):
    """The condition that a test waited for was not met before the timeout.

    The message describes what was still missing. This is an AssertionError, so test runners report
    it as a failure.
    """
