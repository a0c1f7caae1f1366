"""The alert rules, on the cases that `quoratectl status` and the console must also pass."""
import json
import re
import subprocess
import tempfile
import unittest

from fixture import ROOT

SHARED = json.loads((ROOT / "tests/tools/testdata/findings.json").read_text())
STEP, STEPS = 300, 7  # longer than any rule waits


def merge_patch(target, patch):
    if not isinstance(patch, dict):
        return patch
    merged = {**(target or {}), **{name: merge_patch((target or {}).get(name), one) for name, one in patch.items()}}
    return {name: value for name, value in merged.items() if value is not None}


def job_of(case):
    return "job=" + json.dumps("quorate: " + case["name"])


def series_of(case):
    """promtool's clock starts at 0, so timestamps move along with it."""
    members = [merge_patch(SHARED["healthy"], patch) for patch in case["members"]]
    learners = sum(member.get("isLearner", False) for member in members)
    for number, member in enumerate(members, 1):
        samples = {"up": int("status" in member)} if "name" in member else {}
        if "status" in member and "metrics" in member:
            samples.update(member["metrics"], quorate_learners=learners, quorate_voters=len(members) - learners,
                           etcd_server_has_leader=int("leader" in member["status"]))
        for sample, value in samples.items():
            name, _, labels = sample.rstrip("}").partition("{")
            first, step = (value - SHARED["now"], STEP) if name.endswith("_timestamp_seconds") else (value, 0)
            yield {"series": f'{name}{{{job_of(case)},instance="{number}",{labels}}}',
                   "values": f"{first}+{step}x{STEPS}"}


def expectation_of(case):
    kinds = {re.match(r"[\w-]+", finding)[0] for finding in case["findings"]}
    expected = [alert for alert, causes in SHARED["alerts"].items() if kinds.issuperset(causes)]
    firing = f'ALERTS{{{job_of(case)},alertstate="firing",alertname=~"{"|".join(SHARED["alerts"])}"}}'
    samples = [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in case.get("alerts", expected)]
    return {"expr": f"group by (alertname) ({firing})", "eval_time": f"{STEP * STEPS}s", "exp_samples": samples}


class Alerts(unittest.TestCase):
    def test_fire_with_their_findings_and_only_then(self):
        test = {"interval": f"{STEP}s", "input_series": [one for case in SHARED["cases"] for one in series_of(case)],
                "promql_expr_test": [expectation_of(case) for case in SHARED["cases"]]}
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({"rule_files": [str(ROOT / "packaging/helm/prometheus-alerts.yml")],
                       "evaluation_interval": f"{STEP}s", "tests": [test]}, file)
            file.flush()
            ended = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True, text=True)
        self.assertEqual(ended.returncode, 0, ended.stdout + ended.stderr)


if __name__ == "__main__":
    unittest.main()
