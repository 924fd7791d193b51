"""Senders of the inter-broker transaction requests: partition verification and markers."""
