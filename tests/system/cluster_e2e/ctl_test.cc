// The same script of etcdctl commands against three members of ours, of etcd 3.4, and (recorded) of
// etcd 3.7.1. What may differ is in testdata/differences.txt, and nothing else.
//
//   QUORATE_RECORD=1   writes the recording anew, from QUORATE_ETCD_NEW and etcdctl 3.4
#include <gtest/gtest.h>

#include <map>

#include "support/cluster/cluster_script.h"
#include "support/process_server/etcdctl.h"
#include "support/process_server/transcript.h"

namespace quorate::test {
namespace {

std::string testdata(const std::string& name) {
  return QUORATE_SOURCE_DIR "/tests/system/cluster_e2e/testdata/" + name;
}
const std::string kScript = "members.ctl";
const std::string kRecording = "recorded-3.7.1-etcdctl-3.4.txt";

// Run once for all tests of this process.
const Transcript& transcript_of(const ServerKind& kind) {
  static std::map<std::string, Transcript> done;
  auto [at, fresh] = done.try_emplace(kind.label);
  if (!fresh) return at->second;
  Cluster cluster(kind, std::vector<ServerSetup>(3));
  if (!cluster.start() || !cluster.move_leader(0).empty() || cluster.leader() != 0) {
    ADD_FAILURE() << kind.label << " does not start:\n" << cluster.log();
    return at->second;
  }
  at->second = run_cluster_script(read_script(testdata(kScript)), cluster);
  return at->second;
}

const std::vector<Explained>& explained() {
  static const std::vector<Explained> list = load_explained(testdata("differences.txt"));
  return list;
}

const Transcript& recorded() {
  static Recording recording = load_recording(testdata(kRecording));
  return recording[kScript];
}

void expect_as_recorded(const ServerKind& kind) {
  const auto differences =
      unexplained(explained(), kind.label, compare(kScript, recorded(), transcript_of(kind)));
  EXPECT_TRUE(differences.empty()) << describe(differences, "etcd 3.7.1", kind.label);
}

class Etcdctl : public testing::Test {
  void SetUp() override {
    if (etcdctl().empty() || !etcdctl_is_34()) GTEST_SKIP() << "no etcdctl 3.4 (QUORATE_ETCDCTL)";
  }
};

TEST_F(Etcdctl, OursAnswersAsEtcd371) { expect_as_recorded(quorate()); }

TEST_F(Etcdctl, Etcd34DiffersAsExplained) {
  if (etcd_34().binary.empty()) GTEST_SKIP() << "no etcd 3.4 on PATH (QUORATE_ETCD)";
  expect_as_recorded(etcd_34());
}

TEST_F(Etcdctl, Etcd371AnswersAsRecorded) {
  if (etcd_371().binary.empty()) GTEST_SKIP() << "no etcd 3.7.1: set QUORATE_ETCD_NEW to check the recording";
  expect_as_recorded(etcd_371());
}

// An explanation of something that no longer is would hide the next difference.
TEST_F(Etcdctl, DifferencesAreStillThere) {
  if (etcd_34().binary.empty()) GTEST_SKIP() << "no etcd 3.4 on PATH (QUORATE_ETCD)";
  for (const Explained& e : explained()) {
    if (!e.is_certain()) continue;
    bool seen = false;
    for (const Difference& d :
         compare(kScript, recorded(), transcript_of(e.of == "etcd-3.4" ? etcd_34() : quorate())))
      seen |= e.explains(e.of, d);
    EXPECT_TRUE(seen) << "no difference matches: " << e.of << " | " << e.pattern << " | " << e.why;
  }
}

TEST_F(Etcdctl, IsRecordedWhenAsked) {
  if (env_or("QUORATE_RECORD", "").empty()) GTEST_SKIP() << "writes only with QUORATE_RECORD=1";
  ASSERT_FALSE(etcd_371().binary.empty()) << "set QUORATE_ETCD_NEW";
  save_recording(
      testdata(kRecording), {{kScript, transcript_of(etcd_371())}},
      "What three members of etcd 3.7.1 answer to the script of this folder. Written by QUORATE_RECORD=1.");
}

}  // namespace
}  // namespace quorate::test
