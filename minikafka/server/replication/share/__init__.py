"""What the leader of a partition keeps for share groups (KIP-932).

`share_partition` decides who gets which record, on the ranges of `in_flight` and the
`acknowledgements` of members; `sessions` counts their requests. `log_batches` reads the log for it.
The hosts are in `services.share`.
"""
