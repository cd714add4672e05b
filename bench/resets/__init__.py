"""Benchmarks of network policy."""
