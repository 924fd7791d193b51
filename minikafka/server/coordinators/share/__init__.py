"""The share coordinator (KIP-932), which stores share state in `__share_group_state`.

It stores the progress that partition leaders report for each share group, and fences former
leaders. `state` defines the state of one share partition, `records` converts it to and from log
records, and `coordinator_shard` handles the requests.
"""
