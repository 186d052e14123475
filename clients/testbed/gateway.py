"""A proxy before a node that applies the faults of vectors/transfer-cases.json, for the tests of both clients.

GET /cases           the list of cases
POST /runs/NUMBER    begins that case, and names its `url`, its `file`, and the `other` file
GET URL/complaints   how the requests to that `url` have differed from what the case expects
"""

import http.client
import json
import os
from collections import Counter
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from secrets import token_hex

LIST = json.loads((Path(__file__).resolve().parents[2] / "vectors/transfer-cases.json").read_text())
OF_ONE_HOP = ("host", "connection", "content-length", "transfer-encoding")


def content(size, first=0):
    return (bytes(range(251)) * (size // 251 + 2))[first : first + size]


def step_of(method, path):
    for step in LIST["steps"]:
        if method in step["methods"] and any(text in path for text in step["paths"]):
            return step["name"]
    return None


def passed_on(headers):
    return {name.lower(): value for name, value in headers.items() if name.lower() not in OF_ONE_HOP}


class Run:
    """One client's attempt at one case."""

    def __init__(self, case, file):
        self.case = case
        self.faults = list(case.get("faults", []))
        self.requests: Counter[str] = Counter()
        self.downloaded = 0
        self.file, self.other = file, file.with_suffix(".other")
        self.file.write_bytes(content(case["size"]))
        self.other.write_bytes(content(case["size"], 1))
        os.utime(self.file, (1_000_000_000, 1_000_000_000))

    def fault_for(self, step):
        self.requests[step] += 1
        return self.faults.pop(0) if self.faults and self.faults[0]["step"] == step else {"does": "nothing"}

    def change_file(self, how):
        if how == "shrink_file":
            os.truncate(self.file, self.case["size"] // 2)
            return
        with self.file.open({"grow_file": "ab", "overwrite_file": "r+b"}[how]) as file:
            file.write(self.other.read_bytes())

    def end(self):
        self.file.unlink()
        self.other.unlink()
        complaints = [f"no request has met {fault}" for fault in self.faults]
        for step, count in self.case.get("requests", {}).items():
            if self.requests[step] != count:
                complaints.append(f"{self.requests[step]} requests of the step {step}, not {count}")
        if self.downloaded > self.case.get("most_downloaded", self.downloaded):
            complaints.append(f"the client has downloaded {self.downloaded} bytes")
        return complaints


class Gateway(ThreadingHTTPServer):
    """Stands before the node at this port of the loopback address."""

    def __init__(self, port, folder):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.node_port, self.folder = port, folder
        self.runs = {}

    def begin(self, number):
        name = token_hex(8)
        self.runs[name] = run = Run(LIST["cases"][number], Path(self.folder, name))
        return {"url": f"{self.url}/{name}", "file": str(run.file), "other": str(run.other)}


class Handler(BaseHTTPRequestHandler):
    """It closes each connection after one request, so an early return is a cut."""

    server: Gateway

    def do_GET(self):
        name, _, rest = self.path[1:].partition("/")
        if name == "cases":
            self.answer_json(200, LIST["cases"])
        elif name == "runs":
            self.answer_json(200, self.server.begin(int(rest)))
        elif rest == "complaints":
            self.answer_json(200, self.server.runs.pop(name).end())
        else:
            with suppress(ConnectionError):
                self.relay(self.server.runs[name], f"/{rest}")

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

    def body(self):
        if "Transfer-Encoding" not in self.headers:
            return bytearray(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        body = bytearray()
        while line := self.rfile.readline():
            body += self.rfile.read(length := int(line, 16))
            self.rfile.readline()
            if not length:
                return body
        raise ConnectionAbortedError

    def relay(self, run, path):
        step = step_of(self.command, path)
        fault = run.fault_for(step)
        body = self.body()
        headers = passed_on(self.headers) | {"content-length": self.headers.get("Content-Length", str(len(body)))}
        match fault["does"]:
            case "status":
                return self.refuse(fault)
            case "cut_request":
                del body[fault["after"] :]
            case "flip_request":
                body[fault["after"]] ^= 1
            case "ignore_range":
                del headers["range"]
            case "nothing" | "cut_answer":
                pass
            case how:
                run.change_file(how)
        with closing(http.client.HTTPConnection("127.0.0.1", self.server.node_port)) as node:
            node.request(self.command, path, body, headers)
            if fault["does"] == "cut_request":
                return None
            answer = node.getresponse()
            whole = answer.read()
        cut = fault["after"] if fault["does"] == "cut_answer" else None
        run.downloaded += len(whole[:cut]) if step == "download" else 0
        if cut != 0:
            self.answer(answer.status, passed_on(answer.headers) | {"content-length": len(whole)}, whole[:cut])
        return None

    def refuse(self, fault):
        if "code" in fault:
            self.answer_json(fault["status"], {"error": {"code": fault["code"], "message": "refused", "hint": "none"}})
        else:
            self.answer(fault["status"], {}, b"")

    def answer_json(self, status, value):
        self.answer(status, {}, json.dumps(value).encode())

    def answer(self, status, headers, body):
        self.send_response_only(status)
        for name, value in {**headers, "connection": "close"}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)
