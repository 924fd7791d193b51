"""The commands that say who may do what and how much: ACLs, credentials, tokens, quotas."""
