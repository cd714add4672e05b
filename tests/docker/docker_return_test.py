"""Direct return to a container on Docker's default bridge, behind a FORWARD chain that drops by default."""

from testkit import wait_until
from testkit.docker import PORT, Engine, request
from testkit.mesos import labels
from testkit.outside import DIRECT_RETURN, Site
from testkit.policy import task_document
from testkit.routing import CLIENT

HOST_PORT = 31000


def test_container_sees_the_client_and_survives_another_entry_node():
    with Site(3, DIRECT_RETURN + "forward_accept = true\n") as site, Engine(site.nodes[2], "native") as engine:
        entry, other_entry, node = site.nodes
        engine.start()
        site.start()
        engine.wait_until_ready()
        engine.run("iptables", "--policy", "FORWARD", "DROP", check=True)
        engine.import_image()
        container = engine.launch("web", host_port=HOST_PORT)
        container.close()
        wait_until(lambda: not container.connects("127.0.0.1", PORT), "the container's port is free")
        site.servers.serve(container, PORT, "web.1")
        task = task_document("web.1", node.number, [container.address], {}, [(HOST_PORT, PORT, "tcp")])
        port = {"number": HOST_PORT, "name": "http", "protocol": "tcp",
                "labels": {"labels": labels({"VIP_0": "/web:80", "VIP_0_POLICY": "direct_return"})}}
        site.master.start_task(task | {"discovery": {"visibility": "FRAMEWORK", "ports": {"ports": [port]}}})
        address = site.wait_for_backends("web", 1)
        site.route_through(entry)
        wait_until(lambda: CLIENT in request(site.client, "tcp", address, 80), "the container sees the client")
        with site.traffic(address) as clients:
            assert clients.sources() == {CLIENT}
            site.route_through(other_entry)
            assert clients.broken() == []
            assert clients.stop_connecting() == []
