"""What metrics cost: while nobody reads them, and during a scrape."""
