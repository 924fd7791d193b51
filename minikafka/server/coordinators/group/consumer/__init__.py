"""Consumer groups (KIP-848), in which the coordinator assigns each partition to one member.

`heartbeat` updates a member through `membership`. `topic_patterns` resolves regular expression
subscriptions, and `assignment` computes the target assignment. `classic_members` supports members
that use the classic protocol, and `migration` converts between classic and consumer groups.
"""
