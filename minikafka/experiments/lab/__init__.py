"""The tools that experiments use: real and simulated clusters, load generators, and meters."""
