"""SASL: logins at a listener, and this node's own at the listeners of others.

`authenticator` takes a connection from its first frame to its session; the mechanisms (`plain`,
`scram`, `oauthbearer` with its validators) judge credentials. None of them does I/O or has a clock.
`listener` chooses them by the settings and the JAAS entries (`jaas`), `node_login` logs in to other
nodes, and `node` puts all together. It is loaded only where a listener asks for SASL.
"""
