"""Handlers of the share partition APIs (KIP-932) on partition leaders and share coordinators."""
