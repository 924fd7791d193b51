"""Handlers of requests for the controller: its commands, Envelope and the Raft APIs."""
