"""Parts of lb_area.py."""
