"""Security: who is at the other end of a connection, and what they may do.

`node.NodeSecurity` is made from a node's settings before anything is written or bound; what it
cannot provide ends the start. It gives each listener its `ListenerSecurity`, and the node's own
connections to brokers and controllers their `ChannelBuilder`.
"""
