"""TLS, authentication and ACLs for a test cluster, enabled with `Cluster(security=…)`.

Only client listeners are secured. The nodes connect to each other in plaintext, as a super user.
"""
