"""Groups and committed offsets.

`coordinator_shard` is the entry point for the runtime, `replay` makes its state from records. A
group is `classic`, or one of the three `kinds` that stand on `modern`: `consumer`, `share` and
`streams`. `offsets` are kept alike for all but share groups.
"""
