"""Consumer groups (KIP-848), the kind of modern group in which each partition has one reader.

`heartbeat` updates a member through `membership`. `topic_patterns` resolves regular expression
subscriptions, and `assignment` computes the target assignment. `classic_members` supports members
that use the classic protocol, and `migration` converts between classic and consumer groups.
"""
