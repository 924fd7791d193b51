"""Checks that every SDK call honours its timeout while the broker fails: `make trials`."""
