"""`quoratectl lock NAME -- COMMAND`: the command does not outlive the lock, and keeps the terminal."""
import contextlib
import os
import select
import signal
import subprocess
import unittest

from fixture import BUILD, SECONDS, ClusterTest

# Each of its processes ends when the test closes the pipe $HOLD. It has a child that cleans up at SIGTERM, and an
# orphan in another session that ignores SIGTERM.
FAMILY = """
    (trap 'echo cleaned up; exit' TERM; echo ready; cat /dev/fd/$HOLD & wait) &
    (setsid sh -c 'trap "" TERM; echo ready; exec cat /dev/fd/$HOLD' &)
    echo ready $ETCD_LOCK_KEY $PPID
    cat /dev/fd/$HOLD
    echo next step"""


class Lock(ClusterTest):
    def setUp(self) -> None:
        [self.member] = self.plan(1)
        self.cluster.__enter__()

    def command(self, *words: str) -> list[str]:
        return [f"{BUILD}/bin/quoratectl", "--endpoints", self.member.urls["client"], "lock", "job", *words]

    def hold(self, *flags: str) -> subprocess.Popen[str]:
        """Returns when all processes of FAMILY run."""
        reader, writer = os.pipe()
        process = self.enterContext(subprocess.Popen(
            self.command(*flags, "--", "sh", "-c", FAMILY), env={**self.environment, "HOLD": str(reader)}, text=True,
            pass_fds=[reader], stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        os.close(reader)
        self.release = self.enterContext(open(writer, "wb")).close
        _, key, parent = max((process.stdout.readline().split() for _ in range(3)), key=len)
        self.lease, self.parent = key.removeprefix("job/"), int(parent)
        return process

    def assert_stopped(self, process: subprocess.Popen[str]) -> str:
        output = process.communicate(timeout=SECONDS)[0]  # it ends with the last process
        self.assertIn("cleaned up", output)
        self.assertNotIn("next step", output)
        return output

    def test_a_revoked_lease_stops_the_command_and_its_descendants(self) -> None:
        process = self.hold()
        self.ctl(f"lease revoke {self.lease}")
        self.assertRegex(self.assert_stopped(process), "the lock was lost.*--keep-running")
        self.assertEqual(process.returncode, 1)

    def test_a_waiter_names_a_key_in_front_that_has_no_lease(self) -> None:
        lease = self.ctl("lease grant 600").split()[1]
        self.ctl(f"put job/holder x --lease={lease}")
        self.ctl("put job/config x")
        locker, candidate = self.spawn("lock job -- echo locked"), self.spawn("elect job me")
        for process in (locker, candidate):
            self.assertTrue(select.select([process.stdout], [], [], SECONDS)[0], "it waits in silence")
            self.assertRegex(process.stdout.readline(), '^Warning: .*"job/config", which has no lease')
        candidate.terminate()
        self.ctl(f"lease revoke {lease}")
        self.ctl("del job/config")
        self.assertEqual(locker.communicate(timeout=SECONDS)[0], "locked\n")

    def test_the_holder_is_not_warned_of_a_key_behind_it(self) -> None:
        script = f"{BUILD}/bin/quoratectl --endpoints={self.member.urls['client']} put job/result x; sleep 1.5"
        done = subprocess.run(self.command("--", "sh", "-c", script), capture_output=True, text=True, timeout=SECONDS)
        self.assertEqual((done.stdout, done.stderr), ("OK\n", ""))

    def test_they_are_stopped_if_quoratectl_is_killed(self) -> None:
        process = self.hold()
        process.kill()
        self.assert_stopped(process)

    def test_they_are_stopped_if_the_guard_is_killed(self) -> None:
        process = self.hold()
        os.kill(self.parent, signal.SIGKILL)
        self.assert_stopped(process)
        self.assertEqual((process.returncode, self.ctl("get job/ --prefix")), (1, ""))

    def test_signals_that_are_meant_for_the_command_do_not_stop_it(self) -> None:
        process = self.hold()
        for number in (signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2):
            process.send_signal(number)
        self.release()
        self.assertIn("next step", process.communicate(timeout=SECONDS)[0])
        self.assertEqual(process.returncode, 0)

    def test_keep_running_lets_them_go_on(self) -> None:
        process = self.hold("--keep-running")
        self.ctl(f"lease revoke {self.lease}")
        self.assertIn("the command still runs", process.stdout.readline())
        self.release()
        self.assertIn("next step", process.communicate(timeout=SECONDS)[0])
        self.assertEqual(process.returncode, 1)

    def test_a_command_that_ends_leaves_its_daemon_running(self) -> None:
        reader, writer = os.pipe()
        process = self.enterContext(subprocess.Popen(
            self.command("--", "sh", "-c", f"cat /dev/fd/{reader} & exit 7"),
            pass_fds=[reader], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        os.close(reader)
        with open(writer, "wb", buffering=0) as pipe:
            self.assertEqual(process.wait(SECONDS), 7)
            pipe.write(b"alive")
            self.assertEqual(process.stdout.read(5), b"alive")
        self.assertEqual(self.ctl("lock job -- ./missing", code=1),
                         'Error: cannot run "./missing": No such file or directory\n')

    def test_the_command_reads_the_terminal_and_gets_ctrl_c(self) -> None:
        keyboard, terminal = os.openpty()
        script = 'trap "exit 9" INT; read line </dev/tty; echo "got $line"; read line </dev/tty'
        process = self.enterContext(subprocess.Popen(["setsid", "--ctty", *self.command("--", "sh", "-c", script)],
                                                     stdin=terminal, stdout=terminal, stderr=terminal))
        os.close(terminal)
        with contextlib.closing(open(keyboard, "r+b", buffering=0)) as screen:
            screen.write(b"word\n")
            shown = b""
            while b"got word" not in shown:
                self.assertTrue(select.select([screen], [], [], SECONDS)[0], shown)
                shown += screen.read(100)
            screen.write(b"\x03")
            self.assertEqual(process.wait(SECONDS), 9)
        self.assertEqual(self.ctl("get job/ --prefix"), "")


if __name__ == "__main__":
    unittest.main()
