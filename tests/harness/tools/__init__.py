"""Runs the commands, the scripts, the doctor and the console, and checks their effects."""
