"""HTTP for the node and the tools.

`client` sends occasional requests. `server` answers probes and scrapes with the standard library
alone, and `web_server` serves aiohttp applications. Both limit their connections with
`connection_table`. `origins` detects cross-site requests.
"""
