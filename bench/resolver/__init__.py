"""Parts of dns_area.py. The name `dns` would hide dnspython."""
