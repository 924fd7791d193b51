"""The transaction coordinator (KIP-98, KIP-890) of one partition of `__transaction_state`.

`transaction` is what is known of one transactional id, and its record. `initialization`,
`participation` and `ending` decide requests; `coordinator_shard` is what the runtime sees.

Version 1 of the protocol is that of clients before Kafka 4.0: a producer keeps its epoch from one
transaction to the next. With version 2 each end of a transaction raises it, so that what was sent
for one can never become part of the next.
"""
