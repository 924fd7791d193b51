"""Long runs of the SDK. `failovers` verifies records while nodes die, and `soak` finds leaks."""
