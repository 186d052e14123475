"""Programs, waiting, HTTP, and the manual's code blocks."""

import http.client
import os
import re
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

ROOT = Path(__file__).parents[2]
DEPLOY = ROOT / "deploy"
LAB = Path("/run/lab")
"""All files of the tests. It exists only in their namespace."""
LONG = os.environ.get("QUORATE_TEST_FORM") == "long"
PATIENCE = float(os.environ.get("QUORATE_TEST_PATIENCE", 240))
"""Seconds for anything that must happen. Only a hang exceeds it."""
ENVIRONMENT = {"PATH": os.environ["PATH"], "HOME": str(LAB)}
"""Of all programs, so that none finds the user's clusters, engines or proxies."""


def run(*words: object, stdin: str = "", cwd: Path = ROOT) -> str:
    """Returns the standard output of a program that must succeed."""
    command = [str(word) for word in words]
    done = subprocess.run(
        command, input=stdin, cwd=cwd, env=ENVIRONMENT, capture_output=True, text=True, timeout=PATIENCE
    )
    assert done.returncode == 0, f"{' '.join(command)[-300:]}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def until(what: str, look: Callable[[], T | None]) -> T:
    """Returns the first true result of `look`. A failed assertion or connection means: not yet."""
    end = time.monotonic() + PATIENCE
    while True:
        try:
            if result := look():
                return result
            why = repr(result)
        except (AssertionError, OSError, http.client.HTTPException) as error:
            why = str(error)
        if time.monotonic() > end:
            logs = "".join(f"\n== {log}\n{log.read_text()[-1200:]}" for log in sorted(LAB.glob("*/log")))
            raise TimeoutError(f"{logs}\nwaited in vain for {what}: {why}")
        time.sleep(0.2)


def request(
    address: tuple[str, int],
    path: str,
    *,
    method: str = "GET",
    body: str | None = None,
    token: str = "",
    tls: ssl.SSLContext | None = None,
    name: str | None = None,
) -> tuple[int, str]:
    """Returns status and body. `name` is the one that the certificate must have."""
    headers = {"Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
    if token:
        headers["Authorization"] = f"Bearer {token.strip()}"
    with closing(http.client.HTTPConnection(*address)) as connection:
        connection.sock = socket.create_connection(address, timeout=30)
        if tls:
            connection.sock = tls.wrap_socket(connection.sock, server_hostname=name or address[0])
        connection.request(method, path, body, headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()


def block(page: str, containing: str) -> str:
    """Returns the only code block with this text on a page of docs/operate."""
    blocks: list[str] = re.findall(r"^```\w+\n(.*?)^```", (ROOT / "docs/operate" / page).read_text(), re.S | re.M)
    found = [text for text in blocks if containing in text]
    assert len(found) == 1, f"{page} has {len(found)} code blocks with `{containing}`"
    return found[0]


def shell(script: str, cwd: Path) -> str:
    return run("bash", "-euo", "pipefail", "-c", script, cwd=cwd)


def certify(folder: Path, names: str) -> None:
    """Makes authority.pem, fullchain.pem and privkey.pem by the manual. `names` is like `DNS:a,DNS:b`."""
    folder.mkdir(exist_ok=True)
    commands = block("access.md", "openssl req")
    shell(commands.replace("DNS:ledger.example", f"'{names}'"), folder)
