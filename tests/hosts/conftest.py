"""Fixtures for hosts that boot systemd. Each case gets a new network and new hosts."""

import pytest

from testkit.hosts import private_site


@pytest.fixture
def site():
    with private_site() as site:
        yield site


@pytest.fixture
def lan(site):
    """The DHCP server, the DNS servers and the master."""
    return site.lan


@pytest.fixture
def host(site):
    """A running host without muster."""
    return site.add_host()
