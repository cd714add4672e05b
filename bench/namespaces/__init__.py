"""Benchmarks of container namespaces that bypass the node."""
