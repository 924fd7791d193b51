"""Consumer groups (KIP-848): the `modern` groups in which each partition has one reader.

A `heartbeat` updates its member (`membership`), which may subscribe by `topic_patterns`;
`assignment` has an assignor make the target. Members of the classic protocol take part by
`classic_members`; `migration` turns one kind of group into the other.
"""
