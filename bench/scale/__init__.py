"""Benchmarks of very large clusters."""
