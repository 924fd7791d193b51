"""Handles corrupt logs: finds the valid batches after damage, saves removed data, repairs logs."""
