"""`minikafka start-container`, with which the container image starts the program that its
environment variables were written for (ADR 57). Only the script `minikafka-start` calls it.
"""
