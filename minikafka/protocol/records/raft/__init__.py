"""The schemas of KRaft's control records and of the `quorum-state` file."""
