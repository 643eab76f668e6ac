"""Threads, forks, signals, logging and program exit. Nothing here imports the rest of the client."""
