"""Fuzzes a broker with invalid requests. See `python -m long_runs.robustness --help`."""
