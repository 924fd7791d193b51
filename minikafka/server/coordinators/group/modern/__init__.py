"""The code shared by consumer, share and streams groups, which this project calls modern groups.

In these groups, the coordinator computes the assignment. `group` and `member` hold the state, all
of which is stored in the log. `kind` defines the record types and configs of each kind of group,
and `group_draft` collects the records of one operation.

A change of members or topics starts a new group epoch (`membership`) and leads to a new
`target_assignment`. With each heartbeat, `reconciliation` moves the member one step towards its
target. `timers` finds the members that miss their deadlines.
"""
