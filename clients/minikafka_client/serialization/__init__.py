"""The code with which producers and consumers call serializers and deserializers.

Ready-made serializers are in `minikafka_client.serializers`.
"""
