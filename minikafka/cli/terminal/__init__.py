"""Terminal input and output for the commands: tables, progress lines, prompts and pipes."""
