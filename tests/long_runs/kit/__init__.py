"""Long-running checks of the test kit: fresh `installations` and many `parallel_runs` of pytest."""
