"""Authentication, encryption and authorization for a node's connections.

`node.NodeSecurity` is built from the settings before the node writes files or binds ports, so an
unusable security configuration fails at startup. It provides a `ListenerSecurity` for each
listener, and a `ChannelBuilder` for the node's connections to brokers and controllers.
"""
