"""The producer behind `send`, and the producer ids for `append`."""
