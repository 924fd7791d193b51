"""Simulation of share groups (KIP-932) and streams groups (KIP-1071) on a cluster.

`scenario` runs one simulation. `feeder` writes records, called jobs, which are consumed by the
SDK's clients (`sdk_workers`) and by workers that use the protocol directly so that they can
misbehave (`worker`). `leader_probes` reports deliveries and acknowledgements to `queue_checker`.
`dead_letter_checker` checks the group's dead letters. `task_checker` checks the tasks that are
assigned to the members in `stream_thread`.
"""
