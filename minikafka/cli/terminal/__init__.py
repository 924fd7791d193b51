"""stdin, stdout and stderr of the commands: tables, progress, questions, pipes."""
