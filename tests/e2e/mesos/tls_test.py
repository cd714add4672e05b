"""What the daemon and `muster status --wait` report about TLS connections to Mesos."""

import contextlib
import socket
import ssl

import pytest

from testkit import LIMIT, MUSTER, mentions, mesos, mesos_masters, require_programs, run, wait_until
from testkit.certificates import self_signed
from testkit.daemon import Daemon
from testkit.web import Handler, Server

BASE = 'node.address = "127.0.0.1"\nlb.enabled = false\ndns.enabled = false\nstate.directory = ""\ncontrol.socket = ""\n'
TLS_HANDSHAKE = b"\x16"


class StateHandler(Handler):
    def do_GET(self):
        self.server.schemes.add("https" if isinstance(self.request, ssl.SSLSocket) else "http")
        self.respond(200, self.server.state)


class MesosServer(Server):
    """Serves `state` over HTTP, and with `pem` also over TLS on the same port."""

    address, hostname = "127.0.0.1", "localhost"  # for ZooKeeper

    def __init__(self, port, state, pem=None):
        self.state, self.schemes, self.tls = state, set(), None
        if pem:
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls.load_cert_chain(pem)
        super().__init__((self.address, port), StateHandler)

    def finish_request(self, request, client):
        if request.recv(1, socket.MSG_PEEK) != TLS_HANDSHAKE:
            super().finish_request(request, client)
        elif self.tls:
            try:
                with self.tls.wrap_socket(request, server_side=True) as secure:
                    super().finish_request(secure, client)
            except ssl.SSLError:
                pass  # the daemon has rejected the certificate


class StreamingMaster(mesos_masters.Master):
    """Keeps a subscription open over TLS."""

    tls = None

    def finish_request(self, request, client):
        try:
            with self.tls.wrap_socket(request, server_side=True) as secure:
                super().finish_request(secure, client)
        except ssl.SSLError:
            pass


MASTER_STATE = mesos.state([mesos.agent("127.0.0.1")])
AGENT_STATE = {**mesos.agent("127.0.0.1"), "frameworks": []}


@pytest.fixture
def files(namespaces, directory):
    """Writes NAME.pem, with a key, and NAME.ca for the names `localhost`, `node` and `address`."""
    require_programs("openssl")
    for name, pair in (("localhost", self_signed("localhost")), ("node", self_signed(socket.gethostname())),
                       ("address", self_signed("127.0.0.1", name_type="IP"))):
        (directory / f"{name}.pem").write_text(pair.pem)
        (directory / f"{name}.ca").write_text(pair.certificate)
    return directory


def gate(seconds=int(LIMIT)):
    return run(MUSTER, "status", "--wait", seconds)


def problems(daemon, kind):
    return " ".join(problem["text"] for problem in daemon.get("/v1/status").get("problems", []) if problem["kind"] == kind)


@pytest.fixture
def token(directory):
    (directory / "token").touch(0o600)
    (directory / "token").write_text("a-token")
    return directory / "token"


@pytest.mark.parametrize("has_tls", [True, False])
def test_credentials_and_tls_files_never_use_http(files, token, has_tls):
    with MesosServer(5050, MASTER_STATE, has_tls and files / "localhost.pem") as master, \
            MesosServer(5051, AGENT_STATE, has_tls and files / "node.pem") as agent, \
            mesos_masters.ZooKeeper("127.0.0.1") as zookeeper, Daemon(files) as daemon:
        zookeeper.register([master])
        daemon.start(BASE + f'[mesos]\nmasters = "zk://127.0.0.1/mesos"\nmode = "poll"\nca_file = "{files}/localhost.ca"\n'
                     f'token_file = "{token}"\nsource = "agent"\nagent_ca_file = "{files}/node.ca"\nagent_token_file = "{token}"\n')
        if has_tls:
            assert (done := gate()).returncode == 0, done
            assert master.schemes == agent.schemes == {"https"}
        else:
            daemon.wait_until(lambda: master.schemes or mentions(daemon.log(), "mesos.https = false", "mesos.agent to an http://"))
            assert gate(1).returncode != 0
            assert master.schemes == agent.schemes == set()


@pytest.mark.parametrize("settings, advice", [
    ('mesos.masters = "zk://127.0.0.1/mesos"\nmesos.token_file = "token"', ("mesos.https = true", "mesos.https = false")),
    ('mesos = {masters = "http://127.0.0.1:5050", token_file = "token", ca_file = "node.ca"}', ("mesos.masters", "https://", "ca_file")),
    ('mesos.masters = "http://127.0.0.1:5050"\nmarathon = {urls = "http://127.0.0.1:8080", token_file = "token", ca_file = "node.ca"}',
     ("marathon.urls", "https://", "ca_file"))], ids=["zookeeper", "masters", "marathon"])
def test_secret_without_a_clear_choice_is_a_configuration_error(files, token, settings, advice):
    (files / "muster.toml").write_text(BASE + settings)
    done = run(MUSTER, "check-config", files / "muster.toml")
    assert done.returncode == 2 and mentions(done.stderr, *advice), done


@pytest.mark.parametrize("pem", [None, "node.pem"], ids=["no_tls", "other_certificate"])
def test_tls_files_without_credentials_keep_http(files, pem):
    with MesosServer(5050, MASTER_STATE, pem and files / pem) as master, \
            MesosServer(5051, AGENT_STATE, pem and files / pem) as agent, \
            mesos_masters.ZooKeeper("127.0.0.1") as zookeeper, Daemon(files) as daemon:
        zookeeper.register([master])
        daemon.start(BASE + f'[mesos]\nmasters = "zk://127.0.0.1/mesos"\nmode = "poll"\nca_file = "{files}/localhost.ca"\n'
                     f'source = "agent"\nagent_ca_file = "{files}/localhost.ca"\n')
        daemon.wait_until(lambda: master.schemes and agent.schemes, "the daemon queries both servers")
        assert (done := gate()).returncode == 0, done
        assert master.schemes == agent.schemes == {"http"}
        assert not problems(daemon, "config")


def test_gate_fails_for_an_agent_handshake_but_not_for_a_closed_port(files):
    with MesosServer(5050, MASTER_STATE), Daemon(files) as daemon:
        with MesosServer(5051, AGENT_STATE, files / "localhost.pem"):
            daemon.start(BASE + '[mesos]\nmasters = "http://127.0.0.1:5050"\nmode = "poll"\nsource = "agent"\n'
                         f'agent = "https://127.0.0.1:5051"\nagent_ca_file = "{files}/localhost.ca"\n')
            wait_until(lambda: mentions(gate(1).stderr, "not valid for 127.0.0.1", "mesos.agent"), "the gate names the cause")
        assert (done := gate()).returncode == 0, done


def test_gate_sees_a_wrong_ca_during_a_subscription(files):
    ca, password = files / "ca.pem", files / "password"
    ca.write_text((files / "address.ca").read_text())
    password.write_text(mesos_masters.PASSWORD)
    password.chmod(0o600)
    with StreamingMaster("127.0.0.1", "127.0.0.1", "127.0.0.1") as master, Daemon(files) as daemon:
        master.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        master.tls.load_cert_chain(files / "address.pem")
        daemon.start(BASE + f'[mesos]\nmasters = "https://127.0.0.1:5050"\nca_file = "{ca}"\n'
                     f'username = "{mesos_masters.USER}"\npassword_file = "{password}"\n')
        assert (done := gate()).returncode == 0, done

        ca.write_text((files / "localhost.ca").read_text())
        assert gate(1).returncode != 0
        daemon.wait_until(lambda: mentions(problems(daemon, "certificates"), "mesos.ca_file"))

        ca.write_text((files / "address.ca").read_text())
        assert (done := gate()).returncode == 0, done
        daemon.wait_until(lambda: not problems(daemon, "certificates"))
        assert len(master.streams) == 1


def test_frozen_leader_is_skipped_while_zookeeper_is_down_slow(files):
    """The masters' names do not resolve, so the daemon can reach the successor only through its list."""
    ca, password = files / "ca.pem", files / "password"
    pairs = [self_signed(f"m{number}.invalid") for number in (1, 2)]
    ca.write_text("".join(pair.certificate for pair in pairs))
    password.write_text(mesos_masters.PASSWORD)
    password.chmod(0o600)
    with contextlib.ExitStack() as stack:
        former, successor = (stack.enter_context(StreamingMaster(f"127.0.0.{number}", f"m{number}.invalid", "m1.invalid")) for number in (1, 2))
        for master, pair in zip((former, successor), pairs):
            (files / "master.pem").write_text(pair.pem)
            master.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            master.tls.load_cert_chain(files / "master.pem")
        daemon = stack.enter_context(Daemon(files))
        with mesos_masters.ZooKeeper("127.0.0.1") as zookeeper:
            zookeeper.register([former, successor])
            daemon.start(BASE + f'[mesos]\nmasters = "zk://127.0.0.1/mesos"\nca_file = "{ca}"\n'
                         f'username = "{mesos_masters.USER}"\npassword_file = "{password}"\n')
            daemon.wait_until(lambda: "/redirect" in former.requests and former.streams)
            assert (done := gate()).returncode == 0, done
        for client in list(zookeeper.clients):
            client.request.shutdown(socket.SHUT_RDWR)
        former.running.clear()
        successor.leader = successor.hostname
        daemon.wait_until(lambda: successor.streams, "the daemon subscribes to the successor", timeout=40)
