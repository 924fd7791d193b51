"""TLS from Kafka's settings.

`factory.SslFactory` makes the contexts of one listener. `stores` reads its keys and certificates,
in the formats of `jks`, `pkcs12` and `pem`; `suites` knows Java's names of protocols and ciphers.
A client's principal is the subject of its certificate (`certificate`), shortened by
`principal_mapper`. Handshakes and encryption are the network's: `network/tls_transport.py`.
"""
