"""The controller as a server (Kafka's ControllerServer), and the way to the active one."""
