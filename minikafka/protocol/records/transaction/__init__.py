"""The schemas of the keys and values in `__transaction_state`."""
