"""Share groups (KIP-932) and streams groups (KIP-1071) on a simulated cluster.

`scenario` runs a seed. A `feeder` writes jobs for `worker`s that speak the protocol themselves, so
that they can misbehave, and for the SDK's (`sdk_workers`). `leader_probes` tell `queue_checker`
what leaders hand out and take back; `task_checker` judges what `stream_thread`s are given.
"""
