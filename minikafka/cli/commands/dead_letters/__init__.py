"""The `minikafka dead-letters` command, which lists the records in a dead-letter topic and resends
them to their original topics.
"""
