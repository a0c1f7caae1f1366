"""A soak step that skips its work must not look like one that has passed."""
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
SKIPPED = 77


class Skips(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_a_releases_step_fails_without_its_programs(self) -> None:
        for program in ("bash", "dirname"):
            (self.folder / program).symlink_to(str(shutil.which(program)))
        for script, code in (("soak.d/35-robustness", SKIPPED), ("soak.d/70-kubernetes", SKIPPED),
                             ("soak.d/77-kubernetes-storage", SKIPPED), ("robustness", 2)):
            with self.subTest(script):
                result = subprocess.run([f"scripts/{script}"], cwd=ROOT, env={"PATH": str(self.folder)}, text=True,
                                        capture_output=True)
                self.assertIn("skipped", result.stdout)
                self.assertEqual(result.returncode, code)

    def test_no_step_ends_early_with_success(self) -> None:
        scripts = [*ROOT.glob("scripts/soak.d/[0-9]*"), *ROOT.glob("scripts/*.sh")]
        self.assertGreater(len(scripts), 40)
        self.assertEqual([path.name for path in scripts if re.search(r"\bexit 0\b", path.read_text())], [])

    def test_the_soak_lists_skipped_steps_apart_from_failed_ones(self) -> None:
        steps = self.folder / "scripts/soak.d"
        steps.mkdir(parents=True)
        for code in (0, 1, SKIPPED):
            (steps / str(code)).write_text(f"#!/bin/sh\nexit {code}\n")
            (steps / str(code)).chmod(0o755)
        [soak] = re.findall(r"^soak\(\) {$.*?^}$", (ROOT / "dev").read_text(), re.M | re.S)
        stubs = [f"{name}() {{ :; }}" for name in ("select_folders", "install_deps", "test_preset", "sanitize")]
        result = subprocess.run(["bash", "-ec", "\n".join([*stubs, soak, "soak"])], cwd=self.folder, text=True,
                                capture_output=True)
        self.assertEqual((result.returncode, result.stdout.splitlines()[-2:]),
                         (1, ["soak skipped: scripts/soak.d/77", "soak failed: scripts/soak.d/1"]))


if __name__ == "__main__":
    unittest.main()
