"""SASL authentication, both of clients at this node's listeners and of this node at other nodes.

`authenticator` runs the SASL exchange for one connection. The mechanisms (`plain`, `scram`, and
`oauthbearer` with its validators) verify credentials. None of these modules does I/O or reads a
clock. `listener` selects mechanisms from the settings and JAAS entries, `node_login`
authenticates to other nodes, and `node` ties the parts together. The package is imported only if a
listener uses SASL.
"""
