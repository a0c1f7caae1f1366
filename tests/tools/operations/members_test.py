"""quoratectl on a cluster whose members change."""
import json
import re
import shutil
import subprocess
import time
import unittest

from fixture import BUILD, SECONDS, Cluster, ClusterTest, Member, wait_until

JOIN = "--initial-cluster-state=existing"


class Members(ClusterTest):
    def start(self, size):
        members = self.plan(size)
        self.cluster.__enter__()
        return members

    def read_until(self, process, text):
        lines = []
        for line in process.stdout:
            if text in line:
                return
            lines.append(line)
        self.fail(f"{text!r} is not in {lines}")

    def promote(self, name):
        wait_until(lambda: "promoted in" in self.ctl(f"member promote {name}", code=None), "a promotion", pause=0.2)

    def restore_single_member(self, founder, backup):
        (self.folder / "x.db").unlink(missing_ok=True)
        shutil.rmtree(self.folder / "restored", ignore_errors=True)
        self.ctl(f"backup restore --from={backup} --output=x.db")
        url = founder.urls["peer"]
        return self.ctl(f"snapshot restore x.db --data-dir=restored --name=m0 --initial-cluster=m0={url} "
                        f"--initial-advertise-peer-urls={url}")

    def join_as_printed(self, output: str, member: Member) -> None:
        settings = dict(re.findall(r'(?m)^ETCD_(\w+)="(.*)"$', output))
        self.cluster.members.append(member)
        member.start(*(f"--{name.lower().replace('_', '-')}={value}" for name, value in settings.items()))
        member.wait_for_log()

    def test_a_member_joins_under_a_name_that_is_taken(self) -> None:
        self.plan(1)
        self.cluster.flags.append("--enable-v2")
        self.cluster.__enter__()
        second, third = Member(self.cluster, "second"), Member(self.cluster, "third")
        self.join_as_printed(self.ctl(f"member add m0 --peer-urls={second.urls['peer']}"), second)
        self.environment["ETCDCTL_API"] = "2"
        self.join_as_printed(self.ctl(f"member add m0 {third.urls['peer']}"), third)
        del self.environment["ETCDCTL_API"]
        self.assertEqual(self.ctl("member list").count(", started, m0, "), 3)

    def test_a_name_that_the_settings_cannot_hold_is_refused_before_the_change(self) -> None:
        self.start(1)
        url = Member(self.cluster, "new").urls["peer"]
        for name in ("a,b", f"a={url}"):
            self.assertIn("--initial-cluster cannot hold", self.ctl(f"member add {name} --peer-urls={url}", code=128))
        self.assertEqual(len(self.ctl("member list").splitlines()), 1)

    def test_status_follows_the_move_of_peers_to_tcp(self):
        m0, m1 = self.start(2)
        self.assertNotIn("Peer transport", self.ctl("status"))
        transports = "".join(f'[[transport]]\nplugin = "transport-{name}"\n' for name in ("grpc", "http", "tcp"))

        def restart(member, text):
            member.kill()
            (self.folder / f"{member.name}.toml").write_text(text)
            member.start(f"--plugins={self.folder}/{member.name}.toml")
            member.wait_for_log()

        restart(m0, transports)
        restart(m1, transports)
        self.assertIn("\nPeer transport of m0, m1: transport-grpc\n", self.ctl("status"))
        restart(m1, transports + '[peer]\ntransport = "transport-tcp"\n')
        self.assertIn("\nPeer transport of m0: transport-grpc\nPeer transport of m1: transport-tcp\n",
                      self.ctl("status"))
        self.assertEqual([member["peerTransport"] for member in json.loads(self.ctl("status -w json"))["members"]],
                         ["transport-grpc", "transport-tcp"])

    def test_a_continuous_backup_keeps_the_members(self):
        [m0] = self.start(1)
        self.read_until(self.spawn("backup run --to=early --interval=200ms"), "stored the snapshot")
        wait_until(lambda: self.spawn("backup verify --from=early").wait() == 0, "a change file", pause=0.2)
        self.assertNotIn("leaves out", self.restore_single_member(m0, "early"))
        m1 = self.cluster.add_learner()
        m1.start(JOIN)
        self.promote("m1")
        left_out = f"m1={m1.urls['peer']}"
        wait_until(lambda: left_out in self.restore_single_member(m0, "early"), "the list in a change file",
                   SECONDS, 0.3)
        self.read_until(self.spawn("backup run --to=late --interval=200ms"), "stored the snapshot")
        self.assertIn(left_out, self.restore_single_member(m0, "late"))

    def test_status_names_a_dead_endpoint_that_is_no_member(self):
        m0, m1 = self.plan(2)
        self.cluster.members.remove(m1)
        self.cluster.__enter__()
        self.environment["ETCDCTL_COMMAND_TIMEOUT"] = "2s"
        self.assertIn(m1.urls["client"], self.await_findings("dead-endpoint", at=[m0, m1]))
        self.await_findings(at=[m0])

    def test_snapshot_save_chooses_a_healthy_member(self):
        [m0] = self.start(1)
        learner = self.cluster.add_learner()
        learner.start(JOIN)
        learner.wait_for_log()
        with Cluster(f"{BUILD}/bin/quorate", 1) as other:
            [stranger] = other.members
            self.assertIn("two clusters", self.ctl("snapshot save x.db", [m0, stranger], code=5))
        del self.environment["ETCDCTL_COMMAND_TIMEOUT"]
        refused = self.spawn("snapshot save y.db", [stranger, learner])
        self.assertIn(f"member at {m0.urls['client']}", self.ctl("snapshot save x.db", [stranger, learner, m0]))
        self.ctl("snapshot status x.db")
        self.read_until(refused, "no member is healthy")

    def test_snapshot_save_does_not_wait_for_a_dead_endpoint(self):
        m0, dead = self.plan(2)
        self.cluster.members.remove(dead)
        self.environment["ETCDCTL_COMMAND_TIMEOUT"] = "10m"
        save = self.spawn("snapshot save x.db", [dead, m0])
        with self.assertRaises(subprocess.TimeoutExpired, msg="the five seconds begin with a healthy member"):
            save.wait(6)
        self.cluster.__enter__()
        self.assertIn("Snapshot saved", save.communicate(timeout=SECONDS)[0])

    def test_a_replacement_that_was_finished_by_hand_does_not_stop_the_next(self):
        m0, _, m2 = self.start(3)
        m2.kill()
        shutil.rmtree(m2.data)
        m2.start()
        m2.process.wait(SECONDS)
        with self.subTest("the log of a wiped member"):
            self.assertIn("quoratectl member replace", m2.log())
        shutil.rmtree(m2.data)
        wait_until(lambda: m0.status_of("/health") == 200, "a leader")
        self.environment["ETCDCTL_COMMAND_TIMEOUT"] = "8s"
        replace = self.spawn("member replace m2")
        self.read_until(replace, "has not started")
        replace.kill()
        with self.subTest("the metrics of the alert"):
            self.assertRegex(m0.get("/metrics")[2], r"(?s)\nquorate_learners 1\n.*\nquorate_voters 2\n")
        m2.start(JOIN)
        self.promote("m2")
        self.read_until(self.spawn("member replace m2 --force"), "Added the learner")

    def test_a_replacement_waits_for_an_id_that_was_never_removed(self):
        m0, _, m2 = self.start(3)
        self.ctl("move-leader m0", self.cluster.members)
        url = m2.urls["peer"].replace("127.0.0.1", "127.0.0.2")
        time.sleep(1 - time.time() % 1)  # both additions shall fall into one second
        added = m0.call("cluster/member/add", {"peerURLs": [url], "isLearner": True})
        m0.call("cluster/member/remove", {"ID": added["member"]["ID"]})
        self.read_until(self.spawn(f"member replace m2 --force --peer-urls={url}"), "Added the learner")

    def test_promote_fails_for_a_name_that_the_learner_does_not_take(self):
        _, m1 = self.plan(2)
        self.cluster.members.remove(m1)
        self.cluster.__enter__()
        self.ctl(f"member add any --learner --peer-urls={m1.urls['peer']}")
        right = self.spawn("member promote m1 --wait")
        wrong = self.spawn("member promote typo --wait")
        for process in (right, wrong):
            self.read_until(process, "no member is named")
        self.cluster.members.append(m1)
        m1.start(JOIN)
        self.assertEqual((right.wait(SECONDS), wrong.wait(SECONDS)), (0, 128))

    def test_move_leader_to_the_leader_claims_no_transfer(self):
        self.start(1)
        self.assertRegex(self.ctl("move-leader m0"), r"^Member \w+ is the leader already\n$")


if __name__ == "__main__":
    unittest.main()
