"""Benchmarks of the service map."""
