"""Share groups (KIP-932) between the leaders of partitions and the share coordinators."""
