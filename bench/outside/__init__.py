"""Benchmarks of VIPs for outside clients."""
