"""The `minikafka acls` command, which lists, adds and removes ACLs."""
