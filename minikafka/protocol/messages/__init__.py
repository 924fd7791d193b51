"""The schemas of requests and responses, one module per API, and of payloads embedded in them."""
