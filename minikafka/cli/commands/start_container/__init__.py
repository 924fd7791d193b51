"""`minikafka start-container`, with which the container image starts the program that its
environment variables were written for. Only the script `minikafka-start` calls it.

See docs/design/platforms.md#container-images.
"""
