"""The handlers of Kafka's APIs, one module for each family.

`dispatch` decodes a request, finds its handler by `served_apis` and turns a `KafkaError` into the
response's error code. Handlers read the metadata image, use the partitions and coordinators of this
broker, or pass the request on to the controller. What all handlers share is here; most handlers are
in `produce`, `fetch`, `discovery`, `groups`, `transactions` and `admin`.
"""
