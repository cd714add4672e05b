"""Benchmarks of the overlay network."""
