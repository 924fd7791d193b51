"""The experiments of `minikafka bench`, which answer questions about Kafka with measurements.

`questions` has one module per experiment. `lab` provides the clusters, loads and meters that they
use. `runner` runs experiments and stores their results, and `report` renders stored results as
pages.
"""
