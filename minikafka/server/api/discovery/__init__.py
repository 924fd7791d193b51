"""How clients find brokers, leaders and coordinators."""
