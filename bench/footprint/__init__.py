"""Parts of footprint_area.py."""
