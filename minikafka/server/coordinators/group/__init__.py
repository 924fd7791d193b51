"""The group coordinator, which manages groups and their committed offsets.

`coordinator_shard` is the entry point for the runtime, and `replay` builds the state from records.
A group is either `classic` or one of three kinds built on `modern`: `consumer`, `share` and
`streams`. `offsets` stores committed offsets for all but share groups. The request handlers call
the functions of these packages directly, with the shard's `state`.
"""
