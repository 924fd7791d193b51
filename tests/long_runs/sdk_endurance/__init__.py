"""Long runs of the SDK: `failovers` counts records while nodes die, `soak` looks for leaks."""
