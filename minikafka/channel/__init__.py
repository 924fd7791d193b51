"""A client connection to a broker, with many requests in flight and responses in order.

A channel is never reopened. Its owner decides what a failure means and when to open a new channel
(see `Backoff`). Followers, controllers and the SDK all use this package.
"""
