"""Measures the benefit and the cost of the policy least_connections."""
