"""The controller's decision logic: pure functions that turn state and a request into records.

The runtime calls `controller.py`, where `decide` returns a `Decision` (records and a response) and
only `replay` changes the metadata. `commands.py` maps each API to the function that decides it.

`replicas` contains the rules for ISRs, leader elections and replica placement. `nodes` handles the
lifecycle of brokers and controllers, and `access` handles ACLs, credentials and quotas.
`periodic_tasks.py` contains the background tasks, and `activation.py` builds the records that a
controller writes when it becomes active.
"""
