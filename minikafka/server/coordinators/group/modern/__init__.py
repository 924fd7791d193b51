"""What consumer, share and streams groups have in common: the coordinator makes the assignment.

`group` and `member` are the state, all of it in the log; `kind` names a kind's records and configs,
and a `group_draft` collects the records of one decision. A change of members or topics begins an
epoch (`membership`), for which a `target_assignment` is made, and with each heartbeat
`reconciliation` takes a member a step towards it. `timers` finds those that fall behind.
"""
