"""Long console runs in a real browser: scenes, screenshots, and the load on a huge cluster.

`make console` takes half an hour. It runs the browser tests and all scenes, and tries the console
on Apache Kafka and on a huge cluster. It writes screenshots to `build/console`, and updates the one
in README.
"""
