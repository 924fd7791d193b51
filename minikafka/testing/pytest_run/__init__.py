"""The parts of the pytest plugin that load lazily: option parsing, the cluster pool and drills."""
