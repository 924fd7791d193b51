"""Asks brokers and reads files; changes nothing, and waits for nothing without a limit."""
