"""Lists the code of others that the programs contain: as a CycloneDX file, and as a text with its licences.

python3 packaging/dependencies.py VERSION SBOM TEXT
"""

import html
import json
import re
import subprocess
import sys
import tomllib
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

ROOT = Path(__file__).resolve().parent.parent
LICENCE_FILE = re.compile(r"(?i)(un)?licen[cs]e|copying|copyright|notice")
CODE = {".rs", ".c", ".h", ".js", ".ts", ".yml"}
HEADER = re.compile(r"(?m)^// Copyright .*(?:\n//(?![!/]).*)*")


@dataclass(frozen=True)
class Dependency:
    name: str
    version: str
    purl: str
    # An SPDX expression.
    licence: str
    # Where its source is, which MPL-2.0 demands.
    source: str
    texts: list[str]
    sha256: str | None = None


def run(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace").strip()


def licence_texts(folder: Path, licence: str, authors: list[str], standard: Path) -> list[str]:
    """A package's licence files, and those of the code that it bundles.

    A package without a file of its own gets the notices at the top of its code, and the texts in `standard`.
    """
    files = sorted(path for path in folder.rglob("*") if path.is_file())
    found = [path for path in files if LICENCE_FILE.match(path.name) and path.suffix not in CODE]
    texts = [read(path) for path in found]
    if any(path.parent == folder for path in found):
        return texts
    known = [path for name in re.findall(r"[\w.-]+", licence) if (path := standard / f"{name}.txt").exists()]
    if not known:
        sys.exit(f"dependencies: {folder} has no licence file, and {standard} has no text for {licence}")
    headers = {header for path in files if path.suffix in CODE for header in HEADER.findall(read(path))}
    holders = sorted(headers) or [f"Copyright {', '.join(authors) or f'the authors of {folder.name}'}"]
    return [*texts, *holders, *map(read, known)]


def crates(target: str, standard: Path) -> list[Dependency]:
    """The crates that are linked. `cargo metadata` alone would add those of tests, macros and build scripts."""
    tree = run("cargo", "tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none", "--color=never")
    # The build has the features of both default members, so selecting one package would omit crates.
    (shipped,) = (part for part in tree.split("\n\n") if part.startswith("quorate-cli "))
    linked = set(re.findall(r"(?m)^(\S+) v(\S+)", shipped))
    locked = tomllib.loads(read(ROOT / "Cargo.lock"))["package"]
    checksums = {(package["name"], package["version"]): package.get("checksum") for package in locked}
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={target}"))
    found = []
    for package in metadata["packages"]:
        name, version = package["name"], package["version"]
        if package["source"] is None or (name, version) not in linked:
            continue
        if not package["license"]:
            sys.exit(f"dependencies: the crate {name} names no licence")
        # Older crates write `/` for `OR`.
        licence = re.sub(r" */ *", " OR ", package["license"])
        texts = licence_texts(Path(package["manifest_path"]).parent, licence, package["authors"], standard)
        purl, source = f"pkg:cargo/{name}@{quote(version)}", f"https://crates.io/crates/{name}/{version}"
        found.append(Dependency(name, version, purl, licence, source, texts, checksums[name, version]))
    return found


def dashboard(standard: Path) -> list[Dependency]:
    """The npm packages from which the dashboard is built."""
    found = []
    for path, package in json.loads(read(ROOT / "web/package-lock.json"))["packages"].items():
        if not path or package.get("dev"):
            continue
        name, version, licence = path.rpartition("node_modules/")[2], package["version"], package["license"]
        if not (ROOT / "web" / path).is_dir():
            sys.exit(f"dependencies: web/{path} is missing; run `npm ci` in web")
        texts = licence_texts(ROOT / "web" / path, licence, [], standard)
        purl, source = f"pkg:npm/{quote(name)}@{quote(version)}", f"https://www.npmjs.com/package/{name}/v/{version}"
        found.append(Dependency(name, version, purl, licence, source, texts))
    return found


def standard_library(version: str, documents: Path) -> Dependency:
    page = read(documents / "COPYRIGHT-library.html").partition("<body>")[2]
    text = re.sub(r"\n\s*\n\s*", "\n\n", html.unescape(re.sub(r"<[^>]*>", "", page))).strip()
    purl, source = f"pkg:github/rust-lang/rust@{version}#library", "https://github.com/rust-lang/rust"
    return Dependency("rust-std", version, purl, "MIT OR Apache-2.0", source, [text])


def sbom(version: str, dependencies: list[Dependency]) -> dict[str, Any]:
    components = [
        {
            "type": "library",
            "bom-ref": one.purl,
            "name": one.name,
            "version": one.version,
            "purl": one.purl,
            "licenses": [{"expression": one.licence}],
            "hashes": [{"alg": "SHA-256", "content": one.sha256}] if one.sha256 else [],
            "externalReferences": [{"type": "distribution", "url": one.source}],
        }
        for one in dependencies
    ]
    program = {"type": "application", "name": "quorate", "version": version, "licenses": [{"expression": "Apache-2.0"}]}
    header = {"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1}
    return {**header, "metadata": {"component": program}, "components": components}


def notices(version: str, dependencies: list[Dependency]) -> str:
    """The list, and then each text once, below the packages that have it."""
    lines = [f"quorate {version} contains these packages, unchanged. Each line names the licence and the source.", ""]
    users: dict[str, list[str]] = defaultdict(list)
    for one in dependencies:
        lines.append(f"{one.name} {one.version}: {one.licence}; {one.source}")
        for text in dict.fromkeys(one.texts):
            users[text].append(f"{one.name} {one.version}")
    for text, names in users.items():
        lines += ["", "=" * 80, *names, "-" * 80, text]
    return "\n".join(lines) + "\n"


def main(version: str, sbom_file: str, text_file: str) -> None:
    compiler = dict(line.split(": ", 1) for line in run("rustc", "--version", "--verbose").splitlines()[1:])
    documents = Path(run("rustc", "--print", "sysroot").strip()) / "share/doc/rust"
    if not (documents / "licenses").is_dir():
        sys.exit(f"dependencies: {documents} lacks the licences of Rust's library; use a toolchain of rustup")
    dependencies = [
        *crates(compiler["host"], documents / "licenses"),
        *dashboard(documents / "licenses"),
        standard_library(compiler["release"], documents),
    ]
    Path(sbom_file).write_text(json.dumps(sbom(version, dependencies), indent=1) + "\n", encoding="utf-8")
    Path(text_file).write_text(notices(version, dependencies), encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
