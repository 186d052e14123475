"""A real PostgreSQL server on loopback, with pgbouncer in front of it."""

import os
import shutil
import signal
import subprocess
from pathlib import Path
from typing import Self

from harness.api import PATIENCE, free_port, need, until
from harness.node import ROOT

DEBIAN = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/bin"))
RELEASES = {14: ROOT / "target/postgres14/bin", 15: DEBIAN, 18: ROOT / "target/postgres/bin"}
ROLES = """
create role app login createdb;
create role ledger login replication;
create role keeper login replication in role app;
create role auditor login;
alter role auditor set default_transaction_read_only = on;
"""
"""`ledger` can only read what it is granted. `keeper` can also alter the application's tables."""


class Server:
    """It trusts all connections, and ends with the `with` block."""

    def __init__(self, release: int, folder: Path) -> None:
        self.programs, self.folder = RELEASES[release].resolve(), folder
        self.port, self.pooled = free_port(), free_port()
        self.processes: list[subprocess.Popen[bytes]] = []

    def _start(self, *command: object) -> "subprocess.Popen[bytes]":
        # PostgreSQL refuses to run as root.
        user = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups"] if os.getuid() == 0 else []
        with (self.folder / "log").open("ab") as log:
            return subprocess.Popen([*user, *map(str, command)], cwd=self.folder, stdout=log, stderr=log)

    def _serve(self) -> "subprocess.Popen[bytes]":
        place = ["-D", "data", "-h", "127.0.0.1", "-p", self.port, "-k", ""]
        process = self._start(self.programs / "postgres", *place, "-F", "-c", "wal_level=logical")
        until("the database", lambda: need(self.ask(self.url("postgres", "postgres"), "select 1") == "1", "no answer"))
        return process

    def __enter__(self) -> Self:
        self.folder.mkdir()
        if os.getuid() == 0:
            shutil.chown(self.folder, "nobody")
        options = ["-D", "data", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync"]
        self._start(self.programs / "initdb", *options).wait(PATIENCE)
        self.processes.append(self._serve())
        self.ask(self.url("postgres", "postgres"), ROLES)
        (self.folder / "users").write_text('"app" ""\n"auditor" ""\n')
        # In this mode, whatever a client sets for its session reaches other clients.
        (self.folder / "pool.ini").write_text(
            f"[databases]\n* = host=127.0.0.1 port={self.port}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"
            f"listen_port = {self.pooled}\nunix_socket_dir =\nauth_type = trust\nauth_file = users\n"
            "pool_mode = transaction\nserver_round_robin = 1\nserver_login_retry = 0\n"
        )
        self.processes.append(self._start("/usr/sbin/pgbouncer", "pool.ini"))
        return self

    def __exit__(self, *_: object) -> None:
        # pgbouncer ignores SIGQUIT if the shell that has started the test does.
        for process, number in zip(self.processes, (signal.SIGQUIT, signal.SIGKILL), strict=False):
            process.send_signal(number)
            process.wait()

    def crash(self) -> None:
        """Ends the server without a checkpoint, and starts it again."""
        self.processes[0].send_signal(signal.SIGQUIT)
        self.processes[0].wait()
        self.processes[0] = self._serve()

    def url(self, role: str, database: str, pooled: bool = False) -> str:
        return f"postgres://{role}@127.0.0.1:{self.pooled if pooled else self.port}/{database}"

    def dump(self, url: str) -> str:
        """The error of `pg_dump`; empty if it succeeds."""
        command = [str(self.programs / "pg_dump"), url]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)
        return done.stderr if done.returncode else ""

    def ask(self, url: str, sql: str) -> str:
        """What the statements print in one transaction, or the code of their error."""
        command = [str(self.programs / "psql"), "-XAtq", "-v", "VERBOSITY=sqlstate", "-c", sql, url]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)
        return (done.stderr if done.returncode else done.stdout).strip()
