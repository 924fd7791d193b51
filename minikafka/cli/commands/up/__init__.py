"""`minikafka up`: a cluster on this machine."""
