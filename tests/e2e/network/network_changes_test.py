"""The overlay survives changes of its range, of a node's address, and of other routes."""

import json

from testkit import mentions, require_ipv6, wait_until
from testkit.overlay import Overlay, network_config

OLD_RANGE, NEW_RANGE = network_config("10.244.0.0/16"), network_config("10.245.0.0/16")
PROBLEM = 3  # exit status


def containers_to_restart(node):
    return [(one["address"], one["container"], one["reachable"]) for one in node.get().get("restart", [])]


def test_containers_in_the_previous_range_work_until_they_exit():
    with Overlay(2, OLD_RANGE) as overlay:
        one, two = overlay.nodes
        old_a, old_b = (overlay.add_container(node, "10.244.") for node in overlay.nodes)
        one.restart(NEW_RANGE)
        two.reload(NEW_RANGE)
        a, b = (overlay.add_container(node, "10.245.") for node in overlay.nodes)
        wait_until(lambda: one.subnets() == {one.address: ["10.245.1.0/24"], two.address: ["10.245.2.0/24"]},
                   "each node has one subnet in the new range")
        wait_until(lambda: all(client.reaches(server.address) for client in (a, old_a) for server in (b, old_b)),
                   "old and new containers reach each other")
        wait_until(lambda: old_a.has_dns() and old_a.reaches(two.address), "the old container has DNS and egress")

        wait_until(lambda: containers_to_restart(one) == [(old_a.address, old_a.id, True)], "the old container is listed")
        done = one.muster("networks")
        assert done.returncode == PROBLEM and mentions(done.stdout, old_a.id), done

        old_a.exit()
        one.wait_for_no_problems()
        wait_until(lambda: a.reaches(old_b.address), "the other node's old container is still reachable")
        old_b.exit()
        wait_until(lambda: any("10.244." not in node.ip("route") for node in overlay.nodes), "the previous range is released", interval=0.4)


def test_range_can_be_enlarged_one_node_at_a_time():
    larger = network_config("10.244.0.0/14")
    with Overlay(2, OLD_RANGE) as overlay:
        one, two = overlay.nodes
        a, b = (overlay.add_container(node, "10.244.") for node in overlay.nodes)
        wait_until(lambda: a.reaches(b.address), "the containers reach each other")
        subnets = one.subnets()
        for node in overlay.nodes:
            node.reload(larger)
            wait_until(lambda: "10.244.0.0/14" in node.ip("route"), "the node uses the larger range")
            assert a.reaches(b.address) and b.reaches(a.address)
        for node in overlay.nodes:
            node.wait_for_no_problems()
            assert node.subnets() == subnets and not containers_to_restart(node)
        wait_until(a.has_dns, "the container has DNS")
        assert overlay.add_container(two, "10.244.").reaches(a.address)


def test_containers_in_the_previous_range_keep_ipv6():
    require_ipv6()
    subnet6 = 'subnet6 = "fd01:b::/64"\n'
    with Overlay(2, OLD_RANGE + subnet6, start=False) as overlay:
        for node in overlay.nodes:
            node.sysctl("net.ipv6.conf.all.forwarding", 1)
        overlay.start()
        old_a, old_b = (overlay.add_container(node, "10.244.") for node in overlay.nodes)
        overlay.nodes[0].restart(NEW_RANGE + subnet6)
        overlay.nodes[1].reload(NEW_RANGE + subnet6)
        a, b = (overlay.add_container(node, "10.245.") for node in overlay.nodes)
        wait_until(lambda: all(client.reaches(server.address6) for client in (a, old_a) for server in (a, b, old_a, old_b)),
                   "old and new containers reach each other over IPv6")


def test_network_can_be_removed_and_added_with_another_range():
    with Overlay(1, OLD_RANGE) as overlay:
        node = overlay.nodes[0]
        overlay.add_container(node, "10.244.").exit()
        node.restart(config="")
        wait_until(lambda: "muster0" not in node.ip("link") and "10.244." not in node.ip("route"), "the overlay is removed")
        node.restart(NEW_RANGE)
        wait_until(overlay.add_container(node, "10.245.").has_dns, "a container in the new range has DNS")
        node.wait_for_no_problems()


def test_containers_keep_dns_and_egress_when_the_node_address_changes():
    with Overlay(2, OLD_RANGE) as overlay:
        one, two = overlay.nodes
        peer, old = (overlay.add_container(node, "10.244.") for node in overlay.nodes)
        two.ip("address del 10.71.0.2/24 dev eth0", "address add 10.71.0.7/24 dev eth0")
        two.wait_for_problem("10.71.0.2", "node.address")

        two.address = "10.71.0.7"
        two.restart(OLD_RANGE)
        new = overlay.add_container(two, "10.244.7.")
        wait_until(lambda: new.has_dns() and new.reaches(peer.address), "a new container works")
        wait_until(lambda: old.has_dns() and old.reaches(one.address), "the old container has DNS and egress")
        wait_until(lambda: containers_to_restart(two) == [(old.address, old.id, False)], "the old container is listed as unreachable")
        old.exit()
        two.wait_for_no_problems()


def test_wider_routes_are_tolerated_and_a_diverting_rule_is_reported():
    with Overlay(2, OLD_RANGE, start=False) as overlay:
        one, two = overlay.nodes
        one.ip(*(f"route add {route} via 10.71.0.250" for route in ("default", "10.0.0.0/8", "0.0.0.0/1", "10.244.2.0/24 table 52")),
               "route add unreachable 10.244.0.0/16")
        two.ip("route add default via 10.71.0.250")
        overlay.start()
        a, b = (overlay.add_container(node, "10.244.") for node in overlay.nodes)
        wait_until(lambda: a.reaches(b.address), "the containers communicate")
        assert not two.run("ip", "route", "get", "10.244.77.5").stdout, "an unallocated address uses the default route"

        one.ip("rule add lookup 52 priority 5270")
        one.sh(one.wait_for_problem("10.244.0.0/16", "rule").split("run: ")[1])
        one.wait_for_no_problems()


def test_conflicting_route_blocks_new_containers_but_not_running_ones():
    conflict = "10.244.200.0/24"
    with Overlay(2, OLD_RANGE, start=False) as overlay:
        one, two = overlay.nodes
        two.ip("route add default via 10.71.0.250", f"route add {conflict} dev eth0")
        overlay.start()
        a = overlay.add_container(one, "10.244.")
        wait_until(lambda: two.node_file_path.exists() and conflict in two.node_file_path.read_text(), "node.json has the conflict")
        refused = overlay.add_unattached_container(two)
        assert mentions(json.dumps(refused.call_plugin("ADD")), conflict) and not refused.address

        two.ip(f"route del {conflict} dev eth0")
        wait_until(lambda: conflict not in two.node_file_path.read_text(), "the conflict is cleared")
        b = overlay.add_container(two, "10.244.")
        wait_until(lambda: a.reaches(b.address), "the containers communicate")

        two.ip(f"route add {conflict} dev eth0")
        two.restart()
        two.wait_for_problem(conflict)
        wait_until(lambda: b.has_dns() and b.reaches(a.address), "the running container has DNS and reaches its peer")
