"""Handlers of the administrative APIs: configs, ACLs, quotas, credentials and log directories."""
