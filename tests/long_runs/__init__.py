"""Programs that run for minutes or hours; the suites borrow short versions. See tests/README.md."""
