"""The exceptions of the test kit. Invalid arguments raise ValueError or TypeError instead."""


class ClusterError(Exception):
    """The test cluster failed to start or could not carry out an operation."""


class NotReadyError(ClusterError):
    """A node cannot handle a command yet, because it is starting, loading state or no longer the
    leader.

    The test kit retries commands that raise this error.
    """


class WaitTimeout(AssertionError):
    """The condition that a test waited for was not met before the timeout.

    The message describes what was still missing. This is an AssertionError, so test runners report
    it as a failure.
    """
