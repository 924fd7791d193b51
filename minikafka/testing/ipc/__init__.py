"""Communication between the test process and the nodes: the control channel and shared files."""
