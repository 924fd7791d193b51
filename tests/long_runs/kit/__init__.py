"""Long runs of the test kit: `installations` of its wheel, and many `parallel_runs` of pytest."""
