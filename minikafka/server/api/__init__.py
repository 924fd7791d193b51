"""The handlers of Kafka's APIs, in one subpackage per API family.

`served_apis` maps each API to its module. A handler reads the metadata image, uses this broker's
partitions and coordinators, or forwards the request to the controller. The `dispatch` package calls
the handlers, and `broker_services` provides the components that they use.
"""
