"""A program that produces and consumes the records of one benchmark round, using confluent-kafka or
aiokafka.
"""
