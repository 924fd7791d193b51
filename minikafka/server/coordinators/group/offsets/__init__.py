"""Commits, fetches and expires the offsets of groups, including transactional offsets."""
