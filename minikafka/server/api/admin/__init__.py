"""The handlers of administration: configs, quotas, credentials, log directories, descriptions."""
