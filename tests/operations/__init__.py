"""The operations test. See README.md."""
