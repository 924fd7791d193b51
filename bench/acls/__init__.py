"""What an authorizer costs: everyday loads on minikafka with 1,000 ACLs, and without any."""
