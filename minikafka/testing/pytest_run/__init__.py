"""What the pytest plugin does for a run: its options, its pool of clusters, its reports."""
