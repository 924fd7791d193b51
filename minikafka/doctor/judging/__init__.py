"""Pure functions that turn observations into findings, with one module per problem area."""
