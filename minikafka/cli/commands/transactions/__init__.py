"""`minikafka transactions`: open and hanging transactions."""
