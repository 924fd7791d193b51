"""Authorizes requests against the ACLs in the metadata image, like Kafka's StandardAuthorizer.

`permissions` defines the permissions that requests need, and `standard_authorizer` evaluates the
ACLs. Request handlers and controller commands check permissions through the request's `caller`.
This package does no I/O.
"""
