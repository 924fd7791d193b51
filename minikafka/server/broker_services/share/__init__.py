"""The partition leader's side of share groups (KIP-932), and the client of share coordinators.

`share_partition` decides which member gets which records, using the offset ranges of `in_flight`
and the members' `acknowledgements`. `truncation` resets a state that has outlived its records.
These modules and `sessions` do no I/O.

`partition_manager` owns the share sessions and one `led_partition` for each share partition in use.
`delayed_share_fetch` waits for records, and `log_batches` reads their headers. `persister` sends
requests to the share coordinators, and `group_states` creates and deletes share state for the group
coordinator. `dead_letters` writes failed records to a group's dead-letter topic.
"""
