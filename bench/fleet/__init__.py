"""Benchmarks of clusters of 20 and 100 real daemons."""
