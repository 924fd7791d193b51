"""TLS, authentication and ACLs for a test cluster, enabled with `Cluster(security=…)`.

Only the client listener is secured. The nodes connect to each other in plaintext, as a super user.
"""
