"""Ids and epochs of fetch sessions (KIP-227), for both sides (Kafka: FetchMetadata)."""

NO_SESSION = 0
INITIAL_EPOCH = 0
"""Of a request that names every partition and asks for a new session."""
FINAL_EPOCH = -1
"""Of a request that wants no session."""


def next_epoch(epoch: int) -> int:
    """The epoch that the next request must carry."""
    return 1 if epoch == 2**31 - 1 else epoch + 1
