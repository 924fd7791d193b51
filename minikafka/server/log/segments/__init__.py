"""A segment with its indexes, and the ordered segments that make up a log."""
