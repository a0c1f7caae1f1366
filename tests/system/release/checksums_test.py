import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[3] / "scripts/package-checksums"


class Checksums(unittest.TestCase):
    def test_only_files_of_the_same_source_are_listed(self):
        source, out = (Path(self.enterContext(tempfile.TemporaryDirectory())) for _ in range(2))

        def git(*arguments):
            subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=", "-c", "commit.gpgsign=false",
                            *arguments], cwd=source, check=True, capture_output=True)

        def package(name):
            (out / name).write_text(name)
            subprocess.run([SCRIPT, source, name], cwd=out, check=True)
            subprocess.run(["sha256sum", "--check", "--quiet", "SHA256SUMS"], cwd=out, check=True)
            return (out / "SHA256SUMS").read_text().split()[1::2]

        amd64, arm64 = "quorate_1.0_amd64.deb", "quorate_1.0_arm64.deb"
        (source / "CMakeLists.txt").touch()
        git("init")
        git("commit", "--allow-empty", "-m", "first")
        (out / arm64).write_text("stale")
        self.assertEqual(package(amd64), [amd64])
        self.assertEqual(package(arm64), [amd64, arm64])
        self.assertEqual(package(amd64), [amd64, arm64])
        git("commit", "--allow-empty", "-m", "second")
        self.assertEqual(package(amd64), [amd64])


if __name__ == "__main__":
    unittest.main()
