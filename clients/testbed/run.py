"""Runs a command beside the servers that the tests of both clients need, and names them in its environment.

TEST_NODE, TEST_OTHER_NODE   two nodes of one network
TEST_LIAR                    liar.py before the first
TEST_GATEWAY                 gateway.py before the first
TEST_RECOVERED_SEED          a `cft` group of the second, which has written public:m/k and was recovered twice
TEST_OLD_DATA                a folder with the content of old-groups.tar.xz, which old_groups.py describes
TEST_OLD_NODE                a node on a copy of that data. No test may upgrade its groups
TEST_OLD_LIAR                liar.py before that node
TEST_DATABASE                PostgreSQL
TEST_CERTIFICATES            a folder with authority.pem, and node.pem and node.key for 127.0.0.1
TEST_REPOSITORY              the URL of this repository
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack, contextmanager
from pathlib import Path

from gateway import Gateway
from liar import Liar

TESTS = str(Path(__file__).resolve().parents[2] / "tests")
sys.path.insert(0, TESTS)
from harness.api import wait_for  # noqa: E402
from harness.network import Network  # noqa: E402
from harness.node import ROOT, TESTED, Node, Program  # noqa: E402


def recovered(network):
    node = network.start("other")
    seed = node.run("group", "create", "--name", "recovered", "--consensus", "cft")["seed"]
    for value in (b"first", b"second"):
        wait_for("a write", lambda: node.api.raw("PUT", "/app/kv/public:m/k?wait=committed", value))
        node.stop()
        node.program.run("recover", "--yes", "--data-dir", node.data)
        node.restart()
    return node, seed


def old_node(folder):
    folder.mkdir()
    subprocess.run(["tar", "-C", folder, "-xJf", Path(__file__).with_name("old-groups.tar.xz")], check=True)
    password = json.loads((folder / "groups.json").read_text())["password"]
    data = shutil.copytree(folder / "data", folder / "running")
    return Node(data, program=Program().having(QUORATE_KEYSTORE_PASSWORD=password))


def certificates(folder):
    """By the commands of docs/operate/access.md#tls."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 2"
    for options in (
        "-subj /CN=authority -addext keyUsage=critical,keyCertSign -keyout authority.key -out authority.pem",
        "-subj /CN=node -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE"
        " -CA authority.pem -CAkey authority.key -keyout node.key -out node.pem",
    ):
        subprocess.run(f"{new} {options}".split(), cwd=folder, check=True, capture_output=True)
    return str(folder)


@contextmanager
def postgres():
    """A server that listens only on a socket in its own directory. PostgreSQL does not run as root."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    user = "postgres" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="quorate-postgres-") as home:
        if user:
            shutil.chown(home, user)
        create = [
            f"{programs}/initdb",
            "--no-sync",
            "--auth=trust",
            "--username=test",
            "--encoding=UTF8",
            "--no-locale",
            "data",
        ]
        subprocess.run(create, user=user, cwd=home, check=True, stdout=subprocess.DEVNULL)
        serve = [f"{programs}/postgres", "-D", "data", "-k", home, "-h", "", "-F", "--log-min-messages=panic"]
        serve.append("--wal-level=logical")
        with subprocess.Popen(serve, user=user, cwd=home) as server:
            try:
                wait_for("PostgreSQL", lambda: subprocess.call([programs / "pg_isready", "-q", "-h", home]) == 0)
                yield f"postgresql:///postgres?host={home}&user=test"
            finally:
                server.send_signal(signal.SIGINT)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with ExitStack() as stack:
        network = Network()
        stack.callback(network.stop)
        other, seed = recovered(network)
        node = network.start("node")
        liar = Liar(node.api.port)
        gateway = Gateway(node.api.port, network.dir)
        old_data = Path(network.dir, "old")
        old = stack.enter_context(old_node(old_data))
        old_liar = Liar(old.api.port)
        for proxy in (liar, old_liar, gateway):
            threading.Thread(target=proxy.serve_forever, daemon=True).start()
        servers = {
            "PYTHONPATH": TESTS,
            "QUORATE_BIN": TESTED,
            "TEST_NODE": node.url,
            "TEST_OTHER_NODE": other.url,
            "TEST_LIAR": f"http://127.0.0.1:{liar.server_port}",
            "TEST_GATEWAY": gateway.url,
            "TEST_RECOVERED_SEED": seed,
            "TEST_OLD_DATA": str(old_data),
            "TEST_OLD_NODE": old.url,
            "TEST_OLD_LIAR": f"http://127.0.0.1:{old_liar.server_port}",
            "TEST_DATABASE": stack.enter_context(postgres()),
            "TEST_CERTIFICATES": certificates(network.dir),
            "TEST_REPOSITORY": ROOT.as_uri(),
        }
        return subprocess.call(sys.argv[1:], env=os.environ | servers)


if __name__ == "__main__":
    sys.exit(main())
