"""The log directories of a broker, their checkpoints, and moves of logs between them."""
