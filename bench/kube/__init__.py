"""Compares muster with the real kube-proxy."""
