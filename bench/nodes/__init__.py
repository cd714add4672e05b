"""Compares the cost of an idle daemon with that of Serf."""
