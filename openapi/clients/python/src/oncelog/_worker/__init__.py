"""The workers behind `work` and `transform`."""
