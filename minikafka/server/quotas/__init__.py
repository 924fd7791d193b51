"""Finds client quotas and computes throttle times (KIP-13, KIP-55, KIP-124, KIP-599).

`lookup` finds a client's quota in the metadata, `rates` measures usage, and `meters` keeps a meter
for each client. `mutations` implements the controller's partition mutation quota. The current time
is always passed as an argument. `dispatch.throttling` applies the results to connections.
"""
