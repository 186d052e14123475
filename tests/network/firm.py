"""A firm's machine with the Debian package, on which a test does what the manual says.

A folder stands for the machine's root, and this module for systemd: it runs the command of the packaged unit. The
operator is root, and the user `nobody` stands for the service's user.
"""

import os
import re
import secrets
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

from harness.api import PATIENCE, need, until
from harness.firewalls import PROXY_PASSWORD, PROXY_USER, host_of
from harness.lab import Lab, Machine
from harness.node import ROOT, TESTED

_PACKAGE = ROOT / "packaging/debian"
SERVICE_USER = 65534
_AS_SERVICE = f"setpriv --reuid {SERVICE_USER} --regid {SERVICE_USER} --clear-groups"
# Like the real sudo, it passes on neither the caller's variables nor its pipes.
_SUDO = f"""#!/bin/bash
exec 63<&-
if [ "$1 $2" = "-u quorate" ]; then exec env -i PATH="$PATH" {_AS_SERVICE} "${{@:3}}"; fi
exec env -i PATH="$PATH" "$@"
"""


def blocks(page: str, first: str, end: str = "\n## ") -> list[tuple[str, str]]:
    """The language and the text of each code block of a page in docs/operate, between two headings."""
    text = (ROOT / "docs/operate" / page).read_text()
    return re.findall(r"^```(\w+)\n(.*?)^```", text[text.index(first) :].partition(end)[0], re.M | re.S)


class Firm:
    def __init__(self, lab: Lab, machine: Machine) -> None:
        self.lab, self.machine = lab, machine
        self.host = host_of(machine)
        self.root = lab.folder / machine.name
        self.settings = self.root / "etc/quorate/quorate.toml"
        self.unit = (_PACKAGE / "quorate.service").read_text()
        self.profile = ""
        """The commands that have changed the operator's shell."""
        self.token = ""
        """The token of the operator's session."""
        for folder in ("etc/quorate/tls", "usr/bin", "usr/local/bin", "var/lib"):
            (self.root / folder).mkdir(parents=True)

    def own(self, text: str) -> str:
        """A text of the manual or the package, with this firm's paths, host and login at the proxy."""
        text = re.sub(r"/(etc/quorate|var/lib/quorate|usr/bin|usr/local/bin)", rf"{self.root}\g<0>", text)
        text = re.sub(r"(root:|-o |-g )quorate\b", rf"\g<1>{SERVICE_USER}", text)
        text = text.replace("USER:PASSWORD", f"{PROXY_USER}:{PROXY_PASSWORD}")
        return re.sub(r"ledger\.(\w+\.)?example", self.host, text)

    def begin(self, line: str, output: Path) -> "subprocess.Popen[bytes]":
        """Starts a line of the shell, which appends what it prints to a file."""
        shell = replace(self.machine.program, path="/bin/bash").having(
            PATH=f"{self.root}/usr/bin:{os.environ['PATH']}",
            USER=self.machine.name,
            CURL_CA_BUNDLE=f"{self.root}/etc/quorate/tls/authority.pem",
            **({"QUORATE_TOKEN": self.token} if self.token else {}),
        )
        with output.open("ab") as file:
            # The password must come from where the manual says.
            script = f"unset QUORATE_KEYSTORE_PASSWORD\n{self.profile}\n{line}"
            return shell.popen("-ec", script, cwd=self.root, stdin=subprocess.DEVNULL, stdout=file, stderr=file)

    def run(self, line: str, *, fails: bool = False) -> str:
        output = self.root / "printed"
        output.unlink(missing_ok=True)
        code = self.begin(line, output).wait(PATIENCE)
        need(bool(code) == fails, f"{self.machine.name}: `{line}` has exit code {code}: {output.read_text()}")
        return output.read_text()

    def repeat(self, line: str, wanted: str = "") -> str:
        """Runs a line until it succeeds and prints a text that has this pattern."""

        def look() -> str:
            self.machine.check_alive()
            printed = self.run(line)
            need(re.search(wanted, printed), printed)
            return printed

        return until(f"`{line}` at {self.machine.name}", look)

    def install(self) -> None:
        """Sets the owners and modes that the package's postinst sets."""
        # The service's user may be unable to enter the directory of the build.
        binary = self.lab.folder / "quorate"
        if not binary.exists():
            shutil.copy(TESTED, binary)
        self.lab.folder.chmod(0o755)
        (self.root / "usr/bin/quorate").symlink_to(binary)
        (self.root / "usr/bin/sudo").write_text(_SUDO)
        (self.root / "usr/bin/sudo").chmod(0o755)
        password = self.root / "etc/quorate/password"
        password.write_text(secrets.token_hex(16))
        os.chown(password, 0, SERVICE_USER)
        password.chmod(0o640)
        self.run(self.own("install -d -o quorate -g quorate -m 700 /var/lib/quorate"))
        self.settings.write_text(self.own((_PACKAGE / "quorate.toml").read_text()))
        self.restart()

    def replace_section(self, text: str) -> None:
        section = re.findall(r"^\[(\w+)\]", text, re.M)[0]
        parts = re.split(r"^(?=\[)", self.settings.read_text(), flags=re.M)
        self.settings.write_text("".join(part for part in parts if not part.startswith(f"[{section}")) + self.own(text))

    def _of_unit(self, key: str) -> str:
        return str(["", *re.findall(rf"^{key}=(.*)", self.unit, re.M)][-1])

    def restart(self) -> None:
        """The node gets only the user and the capabilities of the unit."""
        self.machine.stop()
        granted = set(self._of_unit("AmbientCapabilities").split()) & set(
            self._of_unit("CapabilityBoundingSet").split()
        )
        kept = "".join(f",+{name.removeprefix('CAP_').lower()}" for name in granted)
        capabilities = " ".join(f"--{kind}=-all{kept}" for kind in ("inh-caps", "ambient-caps", "bounding-set"))
        command = f"env -u QUORATE_TOKEN {_AS_SERVICE} {capabilities} {self.own(self._of_unit('ExecStart'))}"
        self.machine.process = self.begin(f"exec {command}", self.machine.log)
        # Until the node has opened its groups, it responds with 503.
        self.repeat("curl -sS -o /dev/null -w '%{http_code}' http://127.0.0.1:8002/api/v1/node", "200|401")

    def make_certificate(self) -> None:
        openssl = dict(blocks("access.md", "### An authority of your own"))["sh"]
        self.run(self.own(f"cd /etc/quorate/tls; {openssl}"))

    def start_nginx(self, *, adds_headers: bool = True) -> None:
        """Without the headers, the node cannot tell the proxy from a program on its machine."""
        site = dict(blocks("access.md", "## Behind a proxy"))["nginx"]
        if not adds_headers:
            site = re.sub(r"proxy_set_header (Host|X-Forwarded-For) .*", "", site)
            site = site.replace("http://quorate", "http://127.0.0.1:8002")
        site = self.own(site.replace("/etc/ssl/ledger.example", "/etc/quorate/tls"))
        folders = "".join(f"{kind}_temp_path {kind}; " for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        main = "daemon off; master_process off; pid nginx.pid; error_log nginx.errors warn; events {}"
        (self.root / "nginx.conf").write_text(f"{main} http {{ access_log nginx.access; {folders}\n{site}}}")
        self.lab.serve(self.machine, "nginx", "-p", self.root, "-e", "nginx.errors", "-c", "nginx.conf")
