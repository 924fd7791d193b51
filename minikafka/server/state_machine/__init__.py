"""The building blocks that the controller and the coordinators share as replicated state machines.

A command reads the state and returns a `Decision`, which holds records and a response. The runtime
appends the records and replays them to update the state, so the next command sees the changes.
Responses wait in a `CommitQueue` until their records are committed. A response without records
waits until all earlier records are committed.

The state machines are in `controller_core` and `coordinators`, and their runtimes are in
`controller_runtime` and `coordinators.runtime`.
"""
