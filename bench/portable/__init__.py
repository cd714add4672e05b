"""Benchmarks of the static build."""
