"""The alert rules under promtool, and what they tell an operator."""

import os
import re
import unittest
from pathlib import Path

import yaml

from .common import DEPLOY, ROOT, run

FILE, CASES = DEPLOY / "monitoring/alerts.yml", Path(__file__).with_name("alerts.yml")
RULES = [rule for group in yaml.safe_load(FILE.read_text())["groups"] for rule in group["rules"]]


class Alerts(unittest.TestCase):
    def test_each_fires_in_one_case_and_is_quiet_in_another(self) -> None:
        run("promtool", "check", "rules", "--lint-fatal", FILE)
        run("promtool", "test", "rules", CASES)
        cases = {test["name"]: test["promql_expr_test"] for test in yaml.safe_load(CASES.read_text())["tests"]}
        for rule in RULES:
            quiet, fires = cases[rule["alert"]]
            self.assertEqual(quiet["exp_samples"], [])
            labels = fires["exp_samples"][0]["labels"]
            self.assertIn(f'alertname="{rule["alert"]}"', labels)
            for label in re.findall(r"{{ \$labels\.(\w+)", " ".join(rule["annotations"].values())):
                self.assertIn(f"{label}=", labels, "the alert's text names a label that it lacks")

    def test_each_counter_is_tried_with_a_series_that_begins_at_1(self) -> None:
        """`increase` and `rate` do not count the first sample of a series."""
        inputs = {test["name"]: test["input_series"] for test in yaml.safe_load(CASES.read_text())["tests"]}
        for rule in RULES:
            for counter in re.findall(r"\w+_total\b", rule["expr"]):
                values = [one["values"] for one in inputs[rule["alert"]] if one["series"].startswith(counter)]
                self.assertTrue(any(re.match(r"_x\d+ 1x", one) for one in values), rule["alert"])

    def test_each_names_a_remedy_with_real_commands_and_a_real_section(self) -> None:
        for rule in RULES:
            with self.subTest(rule["alert"]):
                self.assertEqual({*rule["annotations"]}, {"summary", "description", "manual"})
                self.assertIn(rule["labels"]["severity"], ("critical", "warning", "info"))
                page, section = rule["annotations"]["manual"].split("#")
                headings = re.findall(r"^#+ (.*)", (ROOT / page).read_text(), re.M)
                self.assertIn(section, [re.sub(r"[^\w -]", "", it.lower()).replace(" ", "-") for it in headings])
                for command in re.findall(r"`quorate ([a-z ]+)", rule["annotations"]["description"]):
                    run(os.environ["QUORATE_BIN"], *command.split(), "--help")
