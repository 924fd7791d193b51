"""A client connection to a broker (a "channel"), with many requests in flight and responses in
order.

A channel is never reopened. The code that uses it decides what a failure means and when to open a
new channel (see `Backoff`). Followers, controllers and the SDK all use this package.
"""
