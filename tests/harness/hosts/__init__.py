"""Imitates the machines under a cluster: their networks, their disks and systemd."""
