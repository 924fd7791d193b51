"""Handlers of the group and offset APIs. The logic behind them is in `coordinators.group`."""
