"""Pure functions that diagnose problems from the data that `minikafka doctor` has collected, with
one module per problem area.
"""
