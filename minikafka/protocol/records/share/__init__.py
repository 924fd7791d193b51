"""The schemas of the keys and values in `__share_group_state`."""
