"""Runs the blocking producer in real web servers, task queues and notebooks: `make hosts`."""
