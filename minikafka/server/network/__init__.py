"""The broker's network layer: listeners, connections, and request and response ordering.

A `Server` owns the listeners and what their connections share: the limits, the request memory and
one idle timer. `listeners` builds a server from a node's settings. Each listener has an `Acceptor`,
where new connections wait until `connection_quotas` admits them.

A `Connection` represents one client and has four parts:

* `request_receiver` splits the byte stream into frames and passes each to `serve(exchange, frame)`.
* The `ResponseQueue` holds an `Exchange` for each pending request, and keeps the responses in
  request order.
* `response_sender` sends the responses. A response consists of buffers and file regions, and
  `region_sender` sends the regions with read and write or with sendfile.
* `mute_state` records why reading or request processing is paused.

With TLS, a `tls_transport` sits between the socket and the connection, and `handshakes` schedules
the handshakes. With SASL, a `sasl_gate` sits between the connection and `serve`.

Time, timers and sockets come from the running event loop, so the same code runs on uvloop, on
asyncio and in the simulation. This package does not interpret requests, with one exception. It
recognizes Produce requests, because they may be processed while earlier Produce requests wait for
replication.
"""
