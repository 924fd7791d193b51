"""Runs Raft state machines and controllers for the tests of the metadata quorum."""
