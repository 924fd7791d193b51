"""The `minikafka topics` command, which manages topics and shows their offsets and sizes."""
