"""Guards the instruction counts of the hot paths. `make instructions` runs it."""
