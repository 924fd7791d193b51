"""Replicated state machines: what the controller and the coordinators have in common.

A command *decides*: it reads the state and returns a `Decision`, records and a response. Its host
appends the records and *replays* them, which changes the state, so that the next command is decided
on the new one. Responses wait in a `CommitQueue` until the records are committed. A response
without records waits until everything appended before it is committed.

The state machines are in `controller` and `coordinators`, their hosts in `controller_server` and
`coordinators.runtime`.
"""
