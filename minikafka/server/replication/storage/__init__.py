"""The logs of a broker's replicas: where they lie, and flushing, cleaning and moving them."""
