"""Benchmarks of the status page."""
