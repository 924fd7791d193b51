"""Follows the manual's procedures on real nodes. `make operating` takes half an hour.

The tests run the opening promise of docs/reference/guarantees.md, the lessons, the client's guide,
and the operating guide's procedures for clusters without authentication, also when their steps
fail. They also run the doctor on broken clusters of three nodes.

`everyday` restarts three nodes in turn, adds a broker, adds partitions and restarts services, while
ten clients produce and consume with their own defaults. It accounts for every record, on this
release and the last.

Nodes are upgraded from every earlier release, after a clean stop and after a kill, with the
transactions, compaction and queues that the release had. Other tests upgrade under load, go back to
the newest release whose code differs and forward again, skip a release, and enable eligible leader
replicas with a separate controller. `changed_defaults` tries each row of the changelog's table of
upgrade steps on both releases.

The run needs the tools of `make interop`, the git history, a package index, network namespaces,
curl, `systemd-analyze` and `systemd-tmpfiles`. As root, it also needs bindfs and iproute2.
"""
