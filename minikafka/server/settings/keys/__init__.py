"""The declarations of all keys, by concept; `node` puts together those that a node reads."""
