"""Creates clients from the `-b`, `-X` and `-F` options and maps client errors to exit statuses."""
