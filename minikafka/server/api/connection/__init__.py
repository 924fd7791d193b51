"""What a connection begins with: ApiVersions and SASL."""
