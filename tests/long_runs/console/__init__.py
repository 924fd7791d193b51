"""The console in a real browser: its pictures, and what it costs on a huge cluster."""
