"""Shows the stacks of the child processes of a test that has timed out."""
