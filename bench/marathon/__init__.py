"""Benchmarks of Marathon support."""
