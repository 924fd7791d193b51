"""The experiments of `minikafka bench`.

Each module defines one question about Kafka, the measurements for that question, and the text of
its report page.
"""
