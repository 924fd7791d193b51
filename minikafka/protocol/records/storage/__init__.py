"""The schemas of producer snapshot files and of tiered storage metadata records."""
