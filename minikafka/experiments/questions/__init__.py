"""The experiments. Each module defines one question, its measurements and its answer."""
