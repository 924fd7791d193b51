"""The error of an operation that the cluster's state does not allow."""


class OperationError(Exception):
    """Why an operation cannot be planned or carried out, in a sentence for the operator."""
