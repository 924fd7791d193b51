"""What brokers ask each other for transactions: verifications, and the writing of markers."""
