"""Benchmarks of the ingress."""
