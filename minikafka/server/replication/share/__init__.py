"""The state that a partition leader keeps for share groups (KIP-932).

`share_partition` assigns records to members, using the offset ranges of `in_flight` and the
members' `acknowledgements`. `sessions` tracks the members' share sessions, and `log_batches` reads
batch headers from the log. `dead_letters` builds the records for a group's dead-letter topic. The
code that drives these classes is in `broker_services.share`.
"""
