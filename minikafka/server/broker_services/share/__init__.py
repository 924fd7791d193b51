"""Share groups (KIP-932) between the leaders of partitions and the share coordinators.

`persister` is a broker's way to the coordinators. `partition_manager` owns the share sessions and
a `led_partition` for each share partition in use; `delayed_share_fetch` waits for their records.
"""
