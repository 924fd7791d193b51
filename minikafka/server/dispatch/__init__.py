"""Routes request frames to the handlers in `api` and sends their responses.

`dispatcher` decodes every request and creates its `context`. `handlers` defines how a handler is
registered and how its errors become responses.
"""
