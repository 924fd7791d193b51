"""The share coordinator (KIP-932) of one partition of `__share_group_state`.

It keeps what the leaders of partitions tell it about each share group's progress, and fences former
leaders. `state` is what it knows of one share partition, `records` that state in the log, and
`coordinator_shard` decides the requests.
"""
