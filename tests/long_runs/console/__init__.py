"""Long console runs in a real browser: scenes, screenshots, and the load on a huge cluster."""
