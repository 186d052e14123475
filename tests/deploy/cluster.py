"""A Kubernetes control plane from its own programs, and the parts of a cluster that cannot run here.

etcd, the API server and the controllers are real. `Cluster` acts as scheduler, kubelet, DNS and load balancer: it
takes everything from the objects in the API server, and reports to it.
"""

import base64
import json
import os
import re
import socket
import socketserver
import ssl
import subprocess
import threading
import time
import traceback
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from .common import ENVIRONMENT, LAB, certify, request, until
from .containers import Container, Network, quorate_image, volume

Object = dict[str, Any]
_TOKEN = "administrator"
_CONTROLLERS = "statefulset,disruption,endpointslice,serviceaccount"
_PODS = "/api/v1/namespaces/default/pods"


class Pod:
    """A pod of one container, with the state of its probes."""

    def __init__(self, cluster: "Cluster", pod: Object) -> None:
        self.uid, spec = pod["metadata"]["uid"], pod["spec"]
        [self.spec] = spec["containers"]
        security = spec["securityContext"]
        assert self.spec["securityContext"]["readOnlyRootFilesystem"] and "command" not in self.spec

        def field(path: str) -> str:
            annotation = re.fullmatch(r"metadata\.annotations\['(.*)'\]", path)
            return str(pod["metadata"]["annotations"][annotation[1]] if annotation else pod["metadata"][path[9:]])

        def folder(of: Object) -> Path:
            name = of.get("persistentVolumeClaim", {}).get("claimName", f"{self.uid}-{of['name']}")
            made = volume(name, 0, security["fsGroup"], 0o2775)
            source = of.get("secret") or of.get("downwardAPI") or {}
            for item in source.get("items", []):
                file = made / item["path"]
                key = item.get("key")
                file.write_text(
                    cluster.secret(source["secretName"], key) if key else field(item["fieldRef"]["fieldPath"])
                )
                file.chmod(source["defaultMode"])
            return made

        variables: dict[str, str] = {}
        for one in self.spec["env"]:
            if secret := one.get("valueFrom", {}).get("secretKeyRef"):
                variables[one["name"]] = cluster.secret(secret["name"], secret["key"])
            elif "valueFrom" in one:
                variables[one["name"]] = field(one["valueFrom"]["fieldRef"]["fieldPath"])
            else:
                # Only earlier variables are expanded.
                variables[one["name"]] = re.sub(r"\$\((\w+)\)", lambda it: variables.get(it[1], it[0]), one["value"])
        folders = {one["name"]: folder(one) for one in spec["volumes"]}
        mounts = {it["mountPath"]: (folders[it["name"]], it.get("readOnly", False)) for it in self.spec["volumeMounts"]}
        user = (security["runAsUser"], security["runAsGroup"])
        self.container = Container(cluster.network, quorate_image(), self.spec["args"], variables, mounts, user)
        self.ready = self.was_ready = False
        self.reported: bool | None = None
        self._next = time.monotonic() + self.spec["readinessProbe"].get("initialDelaySeconds", 0)
        self._last, self._streak = False, 0

    def probe(self, kind: str) -> int:
        """The status of the answer to this probe; 0 without an answer."""
        get = self.spec[f"{kind}Probe"]["httpGet"]
        [port] = (one["containerPort"] for one in self.spec["ports"] if one["name"] == get["port"])
        # A kubelet does not check certificates.
        tls = ssl._create_unverified_context() if get["scheme"] == "HTTPS" else None
        try:
            return request((self.container.address, port), get["path"], tls=tls)[0]
        except OSError:
            return 0

    def update_readiness(self) -> None:
        rule = self.spec["readinessProbe"]
        if time.monotonic() < self._next:
            return
        good = self.probe("readiness") == 200
        # A kubelet may probe an unready pod at any time, and this one does so as often as it can.
        self._next = time.monotonic() + (rule["periodSeconds"] if self.ready else 0)
        self._last, self._streak = good, self._streak + 1 if good == self._last else 1
        if self._streak >= rule["successThreshold" if good else "failureThreshold"]:
            self.ready = good
            self.was_ready |= good


class Cluster:
    def __init__(self) -> None:
        self.network, self.outside = Network(), Network()
        """Of the pods, and of other firms. Only load balancers lead from the second to the first."""
        self.pods: dict[str, Pod] = {}
        self.held: set[str] = set()
        """Pods that find no machine."""
        self.unreachable: set[str] = set()
        """Pods that start where their probes work, but no other pod answers."""
        self.exit_codes: list[int] = []
        self._balancers: dict[str, str] = {}
        self._start_control_plane()
        threading.Thread(target=self._work, daemon=True).start()

    def _start_control_plane(self) -> None:
        folder = LAB / "control"
        certify(folder, "IP:127.0.0.1")
        self._tls = ssl.create_default_context(cafile=folder / "authority.pem")
        (folder / "tokens").write_text(f"{_TOKEN},admin,admin,system:masters\n")
        server = {"server": "https://127.0.0.1:6443", "certificate-authority": str(folder / "authority.pem")}
        config = {
            "clusters": [{"name": "lab", "cluster": server}],
            "users": [{"name": "lab", "user": {"token": _TOKEN}}],
            "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "lab"}}],
            "current-context": "lab",
        }
        (LAB / ".kube").mkdir(mode=0o700)
        (LAB / ".kube/config").write_text(json.dumps(config))

        def start(command: str) -> None:
            with (folder / "log").open("ab") as log:
                subprocess.Popen(command.split(), cwd=folder, env=ENVIRONMENT, stdout=log, stderr=log)

        start("etcd")
        start(
            "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 --token-auth-file=tokens "
            f"--advertise-address={self.network.gateway} --service-cluster-ip-range=10.255.0.0/24 "
            "--tls-cert-file=fullchain.pem --tls-private-key-file=privkey.pem --service-account-issuer=lab "
            "--service-account-key-file=fullchain.pem --service-account-signing-key-file=privkey.pem"
        )
        until("the API server", lambda: self.call("GET", "/api/v1/namespaces/default")[0] == 200)
        start(
            f"kube-controller-manager --kubeconfig={LAB}/.kube/config --controllers={_CONTROLLERS} "
            "--leader-elect=false --secure-port=0"
        )
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        assert self.call("PATCH", "/api/v1/namespaces/default", {"metadata": {"labels": labels}})[0] == 200
        assert self.call("POST", "/api/v1/nodes", {"metadata": {"name": "machine"}})[0] == 201

    def call(self, method: str, path: str, body: Object | None = None) -> tuple[int, Object]:
        text = json.dumps(body) if body else None
        status, answer = request(("127.0.0.1", 6443), path, method=method, body=text, token=_TOKEN, tls=self._tls)
        return status, json.loads(answer)

    def get(self, path: str) -> Object:
        status, answer = self.call("GET", path)
        assert status == 200, answer
        return answer

    def secret(self, name: str, key: str) -> str:
        return base64.b64decode(self.get(f"/api/v1/namespaces/default/secrets/{name}")["data"][key]).decode()

    def endpoints(self, service: str) -> list[Object]:
        """Those to which the Service leads."""
        query = f"labelSelector=kubernetes.io/service-name={service}"
        slices = self.get(f"/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?{query}")["items"]
        return [one for part in slices for one in part["endpoints"] or [] if one["conditions"]["ready"]]

    def evict(self, name: str, dry_run: bool = False) -> bool:
        """Asks as `kubectl drain` does. Returns whether the budget has allowed it."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        status, answer = self.call("POST", f"{_PODS}/{name}/eviction{'?dryRun=All' * dry_run}", eviction)
        assert status in (201, 429), answer
        return status == 201

    def _work(self) -> None:
        try:
            while True:
                for pod in self.get(_PODS)["items"]:
                    self._run(pod)
                self._publish()
                time.sleep(0.3)
        except Exception:
            # Otherwise the tests would wait for pods until their patience ends.
            traceback.print_exc()
            os._exit(1)

    def _run(self, pod: Object) -> None:
        name = pod["metadata"]["name"]
        path = f"{_PODS}/{name}"
        if "deletionTimestamp" in pod["metadata"]:
            if running := self.pods.pop(name, None):
                self.exit_codes.append(running.container.stop())
                running.container.connect(False)
            self.call("DELETE", path, {"gracePeriodSeconds": 0, "preconditions": {"uid": pod["metadata"]["uid"]}})
        elif "nodeName" not in pod["spec"]:
            if name not in self.held:
                self.call("POST", f"{path}/binding", {"metadata": {"name": name}, "target": {"name": "machine"}})
        elif name not in self.pods:
            new = Pod(self, pod)
            if name in self.unreachable:
                new.container.drop_peers()
            new.container.start()
            self.pods[name] = new
        else:
            running = self.pods[name]
            running.update_readiness()
            if running.reported != running.ready:
                now, address = datetime.now(UTC).isoformat(), running.container.address
                ready = {"type": "Ready", "status": str(running.ready), "lastTransitionTime": now}
                status = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "conditions": [ready]}
                if self.call("PATCH", f"{path}/status", {"status": status})[0] == 200:
                    running.reported = running.ready

    def _publish(self) -> None:
        names: dict[str, str] = {}
        for service in self.get("/api/v1/namespaces/default/services")["items"]:
            name, spec = service["metadata"]["name"], service["spec"]
            if spec["clusterIP"] == "None":
                names |= {f"{it['hostname']}.{name}.default.svc": it["addresses"][0] for it in self.endpoints(name)}
            elif spec["type"] == "LoadBalancer":
                host = service["metadata"]["annotations"]["external-dns.alpha.kubernetes.io/hostname"]
                if host not in self._balancers:
                    self._balancers[host] = self._balance(name, spec["ports"])
        self.network.publish(names)
        self.outside.publish(self._balancers)

    def _balance(self, service: str, ports: list[Object]) -> str:
        """Passes connections on to the Service's endpoint, and returns the address that takes them."""
        address, cluster = self.outside.add_address(), self

        def copy(source: socket.socket, target: socket.socket) -> None:
            with suppress(OSError):
                while data := source.recv(1 << 16):
                    target.sendall(data)
            with suppress(OSError):
                target.shutdown(socket.SHUT_RDWR)

        class Forward(socketserver.BaseRequestHandler):
            def handle(self) -> None:
                [name] = (one["targetPort"] for one in ports if one["port"] == self.request.getsockname()[1])
                for endpoint in cluster.endpoints(service):
                    with suppress(OSError, KeyError):
                        offered = cluster.pods[endpoint["targetRef"]["name"]].spec["ports"]
                        [port] = (one["containerPort"] for one in offered if one["name"] == name)
                        with socket.create_connection((endpoint["addresses"][0], port)) as pod:
                            threading.Thread(target=copy, args=(pod, self.request), daemon=True).start()
                            copy(self.request, pod)

        for port in ports:
            server = socketserver.ThreadingTCPServer((address, port["port"]), Forward)
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, daemon=True).start()
        return address
