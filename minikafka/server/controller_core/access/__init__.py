"""Controller commands for ACLs, SCRAM credentials, delegation tokens and client quotas."""
