"""The network: listeners, connections, and the order of requests and answers on them.

A `Server` listens and owns what all its connections share: the limits, the memory for requests, one
timer. Each listener has an `Acceptor`, where connections wait while `connection_quotas` does not
allow them. A `Connection` is the client's end of it, and owns four parts: `request_receiver` cuts
the byte stream into frames and hands each to `serve(exchange, frame)`; the `Exchange` is that
request's place in the `ResponseQueue`, which keeps the answers in the order of the requests;
`response_sender` sends them; `mute_state` says why nothing may be served or read now. Answers are
buffers and regions of files; how regions travel is decided in `region_sender` (read and write, or
sendfile). `listeners` makes a server from a node's settings.

With TLS a `tls_transport` lies between socket and connection, and `handshakes` take turns. With
SASL a `sasl_gate` lies between connection and `serve`.

Time, timers and sockets come from the running event loop, so the same code runs on uvloop, on
asyncio and in the simulation. What a request means is none of this room's business, but for one
thing: a Produce is recognised by its api key, because only a Produce may pass a waiting one.
"""
