"""The handlers of Kafka's APIs, one package for each family; `served_apis` says which is where.

Handlers read the metadata image, use the partitions and coordinators of this broker, or pass the
request on to the controller. `dispatch` calls them, and `services` has what they may reach.
"""
