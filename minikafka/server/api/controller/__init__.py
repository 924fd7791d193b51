"""Requests for the controller: its commands, the Envelope around them, and the quorum's own."""
