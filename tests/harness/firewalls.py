"""The network of docs/operate/production.md: machines with an open port, without one, and behind a proxy."""

import socket
import subprocess
from collections.abc import Sequence
from dataclasses import replace

from .api import until
from .lab import PEER_PORT, Lab, Machine
from .node import Program

PROXY_USER, PROXY_PASSWORD = "ledger", "only-for-the-proxy"
PROXY_HOST, PROXY_PORT = "proxy.dave.example", 3128
PROXY_URL = f"http://{PROXY_USER}:{PROXY_PASSWORD}@{PROXY_HOST}:{PROXY_PORT}"


def host_of(machine: Machine) -> str:
    return f"ledger.{machine.name}.example"


def address_of(machine: Machine) -> str:
    """The `network.external` of a machine with an open port."""
    return f"/dns/{host_of(machine)}/tcp/{PEER_PORT}"


def _drop_all_but(machine: Machine, hook: str, *accepted: str) -> None:
    rules = "".join(f"{rule} accept; " for rule in ("ct state established,related", *accepted))
    chain = f"chain {hook} {{ type filter hook {hook} priority 0; policy drop; {rules}}}"
    with machine.entered():
        subprocess.run(["nft", f"table inet firewall {{ {chain}; }}"], check=True)


def close_ports(machine: Machine) -> None:
    """Drops each connection that comes from another machine."""
    _drop_all_but(machine, "input", "iif lo")


def build(
    lab: Lab, *, reachable: Sequence[Machine], closed: Sequence[Machine], proxied: Machine, ports: Sequence[int]
) -> None:
    """Gives the machines their names and firewalls, and starts tinyproxy on a further one, until the lab ends.

    The reachable machines accept connections at the ports. The proxied one reaches and resolves only the proxy,
    which demands a password, and connects only to the names of the reachable machines at the ports.
    """
    proxy = lab.add("proxy", Program())
    inner_names = f"127.0.0.1 localhost\n{proxy.ip} {PROXY_HOST}\n{proxied.ip} {host_of(proxied)}\n"
    inner_hosts, all_hosts = lab.folder / "inner.hosts", lab.folder / "all.hosts"
    inner_hosts.write_text(inner_names)
    all_hosts.write_text(inner_names + "".join(f"{it.ip} {host_of(it)}\n" for it in (*reachable, *closed)))
    # Only this program sees the mount, because it has called `isolate`.
    subprocess.run(["mount", "--bind", all_hosts, "/etc/hosts"], check=True)
    lab.cleanup.callback(subprocess.run, ["umount", "--lazy", "/etc/hosts"], check=True)
    own_hosts = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(inner_hosts)]
    proxied.program = replace(proxied.program, wrapper=[*proxied.program.wrapper, *own_hosts])

    for machine in reachable:
        _drop_all_but(machine, "input", "iif lo", *(f"tcp dport {port}" for port in ports))
    for machine in (*closed, proxied):
        close_ports(machine)
    _drop_all_but(proxied, "output", "oif lo", f"ip daddr {proxy.ip} tcp dport {PROXY_PORT}")
    _start_proxy(lab, proxy, [host_of(machine) for machine in reachable], ports)


def _start_proxy(lab: Lab, machine: Machine, hosts: Sequence[str], ports: Sequence[int]) -> None:
    allowed, settings = lab.folder / "tinyproxy.allowed", lab.folder / "tinyproxy.conf"
    allowed.write_text("".join(f"^{host}$\n" for host in hosts))
    lines = [
        f"Listen {machine.ip}",
        f"Port {PROXY_PORT}",
        "MaxClients 500",
        "LogLevel Connect",
        f"BasicAuth {PROXY_USER} {PROXY_PASSWORD}",
        f'Filter "{allowed}"',
        "FilterDefaultDeny Yes",
        *(f"ConnectPort {port}" for port in ports),
    ]
    settings.write_text("".join(f"{line}\n" for line in lines))
    lab.serve(machine, "tinyproxy", "-d", "-c", settings)
    with machine.entered():
        until("the proxy", lambda: socket.create_connection((machine.ip, PROXY_PORT)).close())
