"""A member's log has etcd's phrases, as docs/start/from-etcd.md lists them."""
import json
import re
import unittest

from fixture import ROOT, ClusterTest, wait_until

PAGE = (ROOT / "docs/start/from-etcd.md").read_text()


def phrases_of(member, message):
    lines = (json.loads(line) for line in member.log().split("\n")[:-1])
    return [line.get("etcd-msg") for line in lines if line["msg"] == message]


def status_of(member):
    """The member's ID, its leader's and the term, as a log writes them."""
    status = member.call("maintenance/status", {})
    return f"{int(status['header']['member_id']):x}", f"{int(status.get('leader', 0)):x}", status["raftTerm"]


class Phrases(ClusterTest):
    def expect(self, member, message, phrase):
        wait_until(lambda: any(re.fullmatch(phrase, text or "") for text in phrases_of(member, message)),
                   f"{member.name} to log {message} with {phrase}")

    def test_the_loss_of_the_leader(self):
        self.plan(3)
        self.cluster.__enter__()
        old, *others = self.leader_and_followers()
        old_id = status_of(old)[0]
        old.kill()
        self.cluster.members.remove(old)
        new, follower = self.leader_and_followers()
        (new_id, _, term), follower_id = status_of(new), status_of(follower)[0]
        self.expect(new, "this member has no leader", rf"raft.node: {new_id} lost leader {old_id} at term \d+")
        at_term = f"at term {term}"
        self.expect(new, "this member became the leader",
                    f"{new_id} became leader {at_term}; raft.node: {new_id} elected leader {new_id} {at_term}")
        self.expect(follower, "a leader was elected",
                    f"raft.node: {follower_id} (elected leader|changed leader from {old_id} to) {new_id} {at_term}")
        for member in others:
            self.expect(member, "lost the connection to a member",
                        "lost TCP streaming connection with remote peer; peer became inactive .*")
            self.assertEqual(set(phrases_of(member, "no connection to a member")) - {None}, set())

    def test_a_snapshot_and_a_full_quota(self):
        [m0] = self.plan(1)
        self.cluster.flags.append("--quota-backend-bytes=100000")
        self.cluster.__enter__()
        m1 = self.cluster.add_learner()
        m1.start("--initial-cluster-state=existing")
        self.expect(m0, "sending a snapshot to a member", "sending database snapshot")
        self.expect(m1, "fetching a snapshot from a member", "receiving database snapshot")
        self.expect(m1, "a snapshot has arrived", "received and saved database snapshot")
        wait_until(lambda: "space exceeded" in self.ctl(f"put a {'x' * 60000}", code=None), "the quota to fill")
        self.expect(m0, "alarm raised", "message exceeded backend quota; raising alarm")

    def test_a_start(self) -> None:
        [member] = self.plan(1)
        self.cluster.__enter__()
        self.assertEqual(phrases_of(member, "ready to serve client requests"), ["now serving peer/client/metrics"])

    def test_a_member_of_another_cluster(self) -> None:
        m0, m1 = self.plan(2)
        m0.start()
        m1.start("--initial-cluster-token=other")
        phrase = "request sent was ignored due to cluster ID mismatch"
        for member in (m0, m1):
            self.expect(member, "a member refuses this one", phrase)
            member.wait_for_log(f'"msg":"{phrase}"')
            lines = [json.loads(line) for line in member.log().split("\n")[:-1]]
            self.assertEqual({line["level"] for line in lines if line["msg"] == phrase}, {"error"})

    def test_the_page_names_only_metrics_and_alerts_that_exist(self):
        [member] = self.plan(1)
        self.cluster.__enter__()
        section = PAGE.split("## Scripts and alerts that read the log")[1].split("\n## ")[0]
        metrics, alerts = set(re.findall(r"`(etcd_\w+)`", section)), set(re.findall(r"`(Quorate\w+)`", section))
        self.assertTrue(metrics and alerts)
        served = set(re.findall(r"^# TYPE (\w+)", member.get("/metrics")[2], re.M))
        self.assertEqual(metrics - served, {"etcd_network_peer_sent_failures_total"}, "only that one needs a peer")
        rules = (ROOT / "packaging/helm/prometheus-alerts.yml").read_text()
        self.assertEqual(alerts - set(re.findall(r"alert: (\w+)", rules)), set())


if __name__ == "__main__":
    unittest.main()
