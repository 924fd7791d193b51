"""The schemas of control record keys and of transaction markers."""
