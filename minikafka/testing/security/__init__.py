"""A test cluster with TLS, logins and rights: `Cluster(security=…)`.

Only the clients' listener is secured. The nodes reach each other in plain text, as a super user.
"""
