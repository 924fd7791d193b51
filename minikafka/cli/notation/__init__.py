"""How users write records, times and escapes, and how the commands write them back."""
