"""Quotas of clients (KIP-13, KIP-55, KIP-124, KIP-599): whose apply, and how long to wait.

`lookup` finds a client's quota in the metadata, `rates` measure, `meters` keep a rate for each
client, `mutations` is what the controller asks. Time is an argument; `dispatch.throttling` applies
the result to connections.
"""
