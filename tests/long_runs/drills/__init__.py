"""Whole drills of services with planted bugs, and of the services in the manual."""
