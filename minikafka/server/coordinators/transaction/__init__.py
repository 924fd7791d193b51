"""The transaction coordinator (KIP-98, KIP-890), which stores its state in `__transaction_state`.

`transaction` defines the state and record of one transactional id. `initialization`,
`participation` and `ending` handle the requests, and `coordinator_shard` is the entry point for the
runtime.

Clients before Kafka 4.0 use transaction version 1, in which a producer keeps its epoch from one
transaction to the next. In version 2 the epoch increases at the end of every transaction, so a
delayed request can never become part of the next transaction.
"""
