"""Builds TLS contexts from Kafka's `ssl.*` settings.

`factory.SslFactory` creates the contexts of one listener. `stores` reads keys and certificates in
the `jks`, `pkcs12` and `pem` formats, and `suites` translates Java's protocol and cipher names. A
client's principal is its certificate's subject (`certificate`), transformed by `principal_mapper`.
The handshake and encryption are implemented in `network/tls_transport.py`.
"""
