"""Fetch session ids and epochs (KIP-227), for both fetchers and brokers (Kafka: FetchMetadata)."""

NO_SESSION = 0
INITIAL_EPOCH = 0
"""The session epoch of a full fetch request that asks for a new session."""
FINAL_EPOCH = -1
"""The session epoch of a fetch request that closes its session or does not use one."""


def next_epoch(epoch: int) -> int:
    """Return the session epoch that follows `epoch`, wrapping around to 1."""
    return 1 if epoch == 2**31 - 1 else epoch + 1
