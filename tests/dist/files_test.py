"""What the files contain, and the quick start's steps on this machine's system."""

import json
import re
import sys
import tarfile
import zipfile
from pathlib import Path

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

from dist.machine import (
    DIST,
    ENVIRONMENT,
    INSTALL,
    PROVED,
    ROOT,
    Trial,
    block,
    consortium_and_proof,
    file,
    isolated,
    run,
)


class Files(Trial):
    def test_the_checksums_cover_every_file(self) -> None:
        checked = run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=DIST).splitlines()
        self.assertCountEqual(checked, [f"{path.name}: OK" for path in DIST.iterdir() if path.name != "SHA256SUMS"])

    def test_the_archive_leads_to_a_proof_by_the_quick_start(self) -> None:
        self.fetch("*-linux-*.tar.gz")
        self.assertIn(PROVED, isolated(block(INSTALL, "export PATH") + consortium_and_proof(), self.here))
        self.assertEqual(len(list(self.here.glob("quorate-*/share/doc/quorate/docs/reference/http.md"))), 1)

    def test_archive_and_package_have_the_auditors_page_the_pictures_and_the_alert_rules(self) -> None:
        run("tar", "-xf", file("*-linux-*.tar.gz"), "--strip-components=1", cwd=self.here)
        run("dpkg-deb", "--extract", file("*.deb"), self.here)
        for manual in [self.here / "share/doc/quorate", self.here / "usr/share/doc/quorate"]:
            page = (manual / "verify.html").read_bytes()
            for name in ["verifier.js", "dashboard.js", "dashboard.css"]:
                self.assertTrue((ROOT / "crates/server/src/page" / name).read_bytes() in page, name)
            alerts = "deploy/monitoring/alerts.yml"
            self.assertEqual((manual / alerts).read_bytes(), (ROOT / alerts).read_bytes())
            pictures = [
                text.parent / link
                for text in manual.rglob("*.md")
                for link in re.findall(r"!\[[^]]*]\(([^):]+)\)", text.read_text())
            ]
            self.assertIn(manual / "docs/operate/dashboard.png", pictures)
            self.assertEqual([picture for picture in pictures if not picture.is_file()], [])

    def test_uvx_runs_the_program_of_the_wheel(self) -> None:
        self.fetch("quorate_cli-*.whl")
        script = block(INSTALL, "uvx").replace("quorate dev", "quorate --version")
        path = f"{Path(sys.executable).parent}:{ENVIRONMENT['PATH']}"
        printed = isolated(script, self.here, PATH=path, HOME=str(self.here))
        version = json.loads(file("*.cdx.json").read_text())["metadata"]["component"]["version"]
        self.assertEqual(printed.splitlines()[-1].split()[:2], ["quorate", version])

    def test_the_list_of_dependencies_is_valid_and_each_has_its_licence(self) -> None:
        sbom = file("*.cdx.json").read_text()
        self.assertIsNone(JsonStrictValidator(SchemaVersion.V1_5).validate_str(sbom))
        components = json.loads(sbom)["components"]
        names = {one["name"] for one in components}
        self.assertLessEqual({"libp2p", "aws-lc-sys", "preact", "rust-std"}, names)
        self.assertFalse({"proptest", "syn", "cc", "vite", "quorate-node", "plotters"} & names)
        with zipfile.ZipFile(file("quorate_cli-*.whl")) as wheel:
            (name,) = [name for name in wheel.namelist() if name.endswith("/THIRD-PARTY.txt")]
            notices = wheel.read(name).decode()
        headings = re.findall(r"(?s)\n={80}\n(.*?)\n-{80}\n\S", notices)
        with_text = {line for heading in headings for line in heading.splitlines()}
        self.assertEqual({f"{one['name']} {one['version']}" for one in components} - with_text, set())
        with tarfile.open(file("*-linux-*.tar.gz")) as archive:
            self.assertLessEqual({"LICENSE", "THIRD-PARTY.txt"}, {Path(name).name for name in archive.getnames()})
        self.assertIn("/THIRD-PARTY.txt", run("dpkg-deb", "--contents", file("*.deb")))
