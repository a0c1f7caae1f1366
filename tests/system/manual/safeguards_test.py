"""The checks that keep an operator's mistake from doing harm, with the real programs.

usage: safeguards_test.py BUILD_FOLDER [TEST...]
"""
import shlex
import signal
import sys
import unittest

from deployment import ETCD, Deployment, Failed, b64, wait_for

BUILD = sys.argv.pop(1)
SPLIT = {"two-leaders", "members-disagree"}


class DeploymentTest(unittest.TestCase):
    def setUp(self):
        self.site = self.enterContext(Deployment(BUILD))

    def start(self, *flags_of_members, binary=None):
        members = [self.site.add(f"n{len(self.site.services) + 1}", binary) for _ in flags_of_members]
        for member, flags in zip(members, flags_of_members):
            member.flags.update(flags)
        return self.site.form(members)

    def file(self, text):
        path = self.site.folder / "file.toml"
        path.write_text(text)
        return path


class Split(DeploymentTest):
    def test_both_sides_report_it(self):
        forced, old, other = self.start({}, {}, {})
        forced.stop()
        wait_for(old.is_healthy, "a leader")
        old.put("/later")
        forced.flags["force-new-cluster"] = "true"
        forced.start()
        wait_for(lambda: "members-disagree" in self.site.errors([forced]), "the forced member's report")
        wait_for(lambda: SPLIT <= self.site.errors([old]), "the old cluster's report")
        self.assertRaisesRegex(Failed, "n2 disagrees with n1", self.site.ctl, [other], "status")
        forced.stop()
        wait_for(lambda: "membership_conflict" not in old.request("/metrics"), "the report to end")

    def test_elections_and_a_removed_member_that_keeps_restarting_are_none(self):
        *rest, removed = members = self.start(*[{"strict-reconfig-check": "false"}] * 3)
        for member in reversed(members):
            self.site.ctl(members, "move-leader", member.name)
            self.assertFalse(self.site.errors(members) & SPLIT)
        removed.stop()
        self.site.ctl(rest, "member", "remove", removed.name)
        # Together, these starts span more than the time after which refusals count.
        for _ in range(7):
            removed.start()
            wait_for(lambda: not removed.is_running(), "the removed member to exit")
            with self.assertRaises(TimeoutError):
                wait_for(lambda: "membership_conflict" in rest[0].request("/metrics"), "a false report", 1)


class RestoreKeys(DeploymentTest):
    def lose(self, member, values):
        """Writes the keys, and deletes them. Returns the flag that names their revision."""
        puts = [{"request_put": {"key": b64(key), "value": b64(value)}} for key, value in values.items()]
        for at in range(0, len(puts), 100):
            revision = member.call("kv/txn", success=puts[at:at + 100])["header"]["revision"]
        member.call("kv/deleterange", key=b64("/"), range_end=b64("0"))
        return f"--revision={revision}"

    def assert_refused(self, member, text, *flags, user="root"):
        with self.assertRaisesRegex(Failed, text):
            self.site.ctl([member], "restore-keys", "/**", "--apply", *flags, user=user)
        self.assertEqual(len(member.keys()), 0)
        member.put("bystander")
        self.site.ctl([member], "restore-keys", "/app/1", "--apply", *flags, user=user)
        self.assertEqual(list(member.keys()), ["/app/1"])

    def test_small_keys_cost_more_than_their_size(self):
        member, = self.start({"quota-backend-bytes": 500_000})
        self.assert_refused(member, "the quota has", self.lose(member, {f"/app/{i}": "v" for i in range(2000)}))

    def test_etcd_counts_pages(self):
        member, = self.start({"quota-backend-bytes": 3_900_000}, binary=ETCD)
        source = self.lose(member, {f"/app/{i}": "v" * 2100 for i in range(500)})
        member.call("maintenance/hash")  # commits etcd's batch
        self.assert_refused(member, "the quota has", source)

    def test_etcd_counts_the_pages_that_large_values_free(self):
        member, = self.start({}, binary=ETCD)
        source = self.lose(member, {f"/app/{i}": "v" * 100_000 for i in range(12)})
        member.call("maintenance/hash")
        member.flags["quota-backend-bytes"] = int(member.call("maintenance/status")["dbSize"]) + 1_800_000
        self.site.form([member])
        self.assert_refused(member, "the quota has", source, "--in-parts")

    def test_the_smallest_quota_counts(self):
        member, small = self.start({}, {"quota-backend-bytes": 1_000_000})
        source = self.lose(small, {"/app/1": "v", "/app/2": "v" * 600_000})
        self.assert_refused(member, "left on n2", source)

    def test_a_prefix_is_not_filled(self):
        for limit in ('size = "150 kB"', "keys = 50"):
            member, = self.start({"limits-file": self.file(f'[[quota]]\nprefix = "/app/"\n{limit}\n')})
            source = self.lose(member, {f"/app/{i}": "v" * 1000 for i in range(100)})
            self.assert_refused(member, "uses up its quota", source)

    def test_a_late_part_is_too_large(self):
        member, = self.start({})
        source = self.lose(member, {"/app/1": "v", "/app/2": "v" * 200_000})
        member.flags["max-request-bytes"] = 100_000
        self.site.form([member])
        self.assert_refused(member, "--max-request-bytes", source, "--in-parts")

    def test_a_late_part_is_forbidden(self):
        member, = self.start({})
        source = self.lose(member, {"/app/1": "v" * 600_000, "/private": "v"})
        self.site.add_users(member)
        member.call("auth/role/grant", name="alice", perm={"key": b64("/"), "range_end": b64("0")})
        self.assert_refused(member, "permission denied", source, "--in-parts", user="alice")


class CheckConfig(DeploymentTest):
    def test_settings_that_would_fail_later_are_named(self):
        member = self.site.add("n1")
        member.flags["memory-bytes"] = 1 << 30
        cache, peer = '[storage]\nplugin = "storage-rocksdb"\noptions.block_cache = "{}"\n', '[peer]\ntransport = "{}"'
        for text, good, bad, name in [(cache, "256MiB", "900GiB", "storage.options.block_cache"),
                                      (peer, "transport-grpc", "transport-http", "peer.transport: ")]:
            with self.subTest(bad):
                member.flags["plugins"] = self.file(text.format(good))
                self.assertNotIn(name, self.site.run(*member.command(), "--check-config"))
                self.file(text.format(bad))
                self.assertRaisesRegex(Failed, name, self.site.run, *member.command(), "--check-config")
                self.site.form([member])
                self.assertIn(name, member.log())
                member.stop()

    def test_a_restore_beyond_the_quota_is_named(self):
        source, = self.start({})
        source.put("/large", "v" * 600_000)
        self.site.ctl([source], "snapshot", "save", self.site.folder / "backup.db")
        command = [*self.site.add("new").command(), "--check-config", f"--restore-from={self.site.folder}/backup.db"]
        self.assertNotIn("exceeds the quota", self.site.run(*command, "--quota-backend-bytes=700000"))
        self.assertIn("exceeds the quota", self.site.run(*command, "--quota-backend-bytes=500000"))


class Starting(DeploymentTest):
    def test_a_restore_with_automatic_certificates_needs_no_directory(self):
        source, = self.start({})
        source.put("/saved")
        backup = self.site.folder / "backup.db"
        self.site.ctl([source], "snapshot", "save", backup)
        new = self.site.add("new")
        new.peer_url = new.peer_url.replace("http", "https")
        new.flags.update({"peer-auto-tls": "true", "listen-peer-urls": new.peer_url, "restore-from": backup,
                          "initial-advertise-peer-urls": new.peer_url, "initial-cluster": f"new={new.peer_url}"})
        damaged = self.site.folder / "damaged.db"
        damaged.write_bytes(backup.read_bytes()[:-32] + bytes(32))
        self.assertRaisesRegex(Failed, "damaged.db", self.site.run, *new.command(), f"--restore-from={damaged}")
        self.assertEqual([path.name for path in new.data.iterdir()], ["fixtures"])
        new.flags["data-dir"] = new.folder / "other/data"
        self.site.form([new])
        self.assertEqual(new.keys(), source.keys())

    def test_the_defaults_of_etcd_3_5_are_accepted(self):
        member = self.site.add("n1")
        member.flags.update({"proxy": "off", "proxy-failure-wait": 5000, "v2-deprecation": "not-yet"})
        self.assertIn("can start", self.site.run(*member.command(), "--proxy", "off", "--check-config"))
        self.assertRaisesRegex(Failed, "v2 proxy was removed", self.site.run, *member.command(), "--proxy=on")
        self.site.form([member])


class Migration(DeploymentTest):
    def test_a_long_one_shows_its_progress_in_a_terminal(self):
        member, = self.start({})
        member.stop()
        command = ["env", f"LD_PRELOAD={self.site.build}/tests/system/manual/hasty_clock.so",
                   "ASAN_OPTIONS=verify_asan_link_order=0", str(member.binary), "migrate", f"--data-dir={member.data}"]
        for flags, shows in ((["--to=lmdb"], True), (["--to=leveldb", "--log-level=info"], True),
                             (["--to=lmdb", "--log-level=warn"], False)):
            screen = self.site.run("script", "-qec", shlex.join(command + flags), "/dev/null")
            self.assertIn("Moved the data", screen)
            self.assertEqual("copying the records" in screen, shows, screen)


class TimeZones(DeploymentTest):
    def test_one_that_would_be_read_as_utc_is_refused(self):
        wrong = ["+08:00", "-5", "8", "Z8", "UTC +8", "UTC+0800", "<+08>"]
        for zone in [*wrong, "CST-8", "<+08>-8", "EST5EDT", "IST-5:30", "UTC"]:
            output = self.site.run("env", f"TZ={zone}", self.site.build / "bin/quoratectl", "backup", "restore",
                                   f"--from={self.site.folder}", f"--output={self.site.folder}/out.db",
                                   "--time=2026-03-01 14:05", check=False)
            self.assertEqual("correct TZ" in output, zone in wrong, f"{zone}: {output}")


class LogFile(DeploymentTest):
    def test_sighup_reopens_it_or_keeps_the_old_one(self):
        log = self.site.folder / "member.log"
        member, = self.start({"log-outputs": f"stderr,{log}"})
        rotated = log.rename(log.with_suffix(".1"))
        log.mkdir()
        member.process.send_signal(signal.SIGHUP)
        wait_for(lambda: "cannot reopen the log" in rotated.read_text(), "the error")
        log.rmdir()
        log.touch()
        member.process.send_signal(signal.SIGHUP)
        wait_for(lambda: "received SIGHUP" in log.read_text(), "a line in the new file")


if __name__ == "__main__":
    unittest.main()
