"""The handlers of transactions, and what brokers ask each other for them: verification, markers."""
