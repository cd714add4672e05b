"""Comparisons with Consul."""
