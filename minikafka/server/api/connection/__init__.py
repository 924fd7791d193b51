"""Handlers of the requests that a client sends first on a connection: ApiVersions and SASL."""
