"""Follows the operating guide on machines that run real systemd: `make systemd`."""
