"""Bad input by the hundred thousand: see `python -m long_runs.robustness --help`."""
