"""The errors of operations that the cluster's state does not allow."""


class OperationError(Exception):
    """Why an operation cannot be planned or carried out, in a sentence for the operator."""


class NoOffsetsError(OperationError):
    """A group has no offsets that would say which partitions a reset is about."""
