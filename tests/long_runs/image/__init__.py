"""`make image`: builds the container image, and runs its contents without Docker."""
