"""Nodes that find each other through a bootstrap node, in a folder that is gone at the end."""

import shutil
import tempfile
from pathlib import Path

from .node import Node, Program


class Network:
    """All its nodes have these environment variables."""

    def __init__(self, **variables: str) -> None:
        self.program = Program(variables=variables)
        self.dir = Path(tempfile.mkdtemp(prefix="quorate-network-"))
        self.nodes: list[Node] = []
        self.start("bootstrap", kind="bootstrap")

    def start(self, name: str, kind: str = "node") -> Node:
        peers = ("--peer", self.nodes[0].address) if self.nodes else ()
        self.nodes.append(node := Node(self.dir / name, *peers, program=self.program, kind=kind))
        return node.start().ready()

    def stop(self) -> None:
        for node in self.nodes:
            node.kill()
        shutil.rmtree(self.dir)
