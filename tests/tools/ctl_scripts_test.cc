// Every etcdctl script of the tests, run by quoratectl against Quorate and against etcd, and compared with
// what etcdctl 3.7.1 prints with etcd 3.7.1. What may differ is in testdata/differences.txt.
//
//   QUORATE_RECORD=1   writes the recording anew, from QUORATE_ETCD_NEW and the etcdctl beside it
#include <gtest/gtest.h>

#include <filesystem>
#include <future>

#include "support/cluster/cluster_script.h"
#include "support/e2e/ctl_script.h"
#include "support/process_server/etcdctl.h"

namespace quorate::test {
namespace {

namespace fs = std::filesystem;

const std::string kRecording = QUORATE_SOURCE_DIR "/tests/tools/testdata/recorded-3.7.1.txt";

bool is_recording() { return !env_or("QUORATE_RECORD", "").empty(); }

// Digits and what sticks to them after `key` become "#".
void mask_after(std::string* line, std::string_view key) {
  const size_t at = line->find(key);
  if (at == line->npos) return;
  const size_t from = at + key.size();
  if (from < line->size() && isdigit((*line)[from]) != 0)
    line->replace(from, line->find_first_of(" ,}", from) - from, "#");
}

// The runners know etcdctl 3.4's output. This masks what varies in 3.7's.
std::string mask_line(std::string line) {
  for (const char* corner : {"┌", "┬", "┐", "├", "┼", "┤", "└", "┴", "┘"}) replace_all(&line, corner, "+");
  replace_all(&line, "─", "-");
  replace_all(&line, "│", "|");
  if (const size_t percent = line.find('%'); percent != line.npos) {
    const size_t from = line.rfind(' ', percent) + 1;
    line.replace(from, percent + 1 - from, "#");
  }
  for (const char* key : {"]. took ", "AuthRevision: ", "\"authRevision\":"}) mask_after(&line, key);
  if (line.starts_with("+-") || line.starts_with("|")) return mask_ctl_line(line, false);
  // Mistakes on the command line are reported in our own words.
  if (!line.starts_with("stderr: Error: ")) return line;
  for (const char* same :
       {"etcdserver: ", "rpc error", "as output format", "watch is canceled", "exit status"})
    if (line.find(same) != line.npos) return line;
  return "stderr: Error: ...";
}

void mask(Transcript* transcript, bool sorted) {
  for (Exchange& exchange : *transcript) {
    std::vector<std::string> lines = split_lines(exchange.answer);
    if (exchange.answer.find("\nUsage:\n") != std::string::npos) lines = {"help", lines.back()};
    for (std::string& line : lines) line = mask_line(line);
    if (sorted) std::sort(lines.begin(), lines.end() - 1);
    exchange.answer.clear();
    for (const std::string& line : lines) exchange.answer.append(line).append("\n");
  }
}

Transcript play(const fs::path& path, const ServerKind& kind) {
  const Script script = read_script(path);
  Transcript transcript;
  const bool needs_cluster = path.string().find("/cluster_e2e/testdata/") != std::string::npos;
  if (needs_cluster) {
    Cluster cluster(kind, std::vector<ServerSetup>(3));
    if (!cluster.start() || !cluster.move_leader(0).empty() || cluster.leader() != 0)
      throw std::runtime_error(cluster.log());
    transcript = run_cluster_script(script, cluster);
  } else {
    Server server(kind, {script.flags, ""});
    if (!server.start()) throw std::runtime_error(server.log());
    transcript = run_ctl_script(script, server);
  }
  mask(&transcript, needs_cluster);
  return transcript;
}

Recording play_all(const ServerKind& kind) {
  Recording recording;
  // The scripts run side by side, except one that must revoke a lease within its TTL of two seconds.
  recording["lease.ctl"] = play(QUORATE_SOURCE_DIR "/tests/system/e2e/testdata/lease.ctl", kind);
  std::map<std::string, std::future<Transcript>> running;
  for (const char* folder : {"system/e2e", "system/cluster_e2e", "core/auth", "tools"}) {
    for (const auto& entry :
         fs::directory_iterator(fs::path(QUORATE_SOURCE_DIR "/tests") / folder / "testdata")) {
      const fs::path& path = entry.path();
      if (path.extension() == ".ctl" && !recording.contains(path.filename()))
        running[path.filename()] = std::async(std::launch::async, play, path, std::cref(kind));
    }
  }
  for (auto& [name, transcript] : running) recording[name] = transcript.get();
  return recording;
}

void expect_as_recorded(const ServerKind& kind) {
  const std::vector<Explained> explained =
      load_explained(QUORATE_SOURCE_DIR "/tests/tools/testdata/differences.txt");
  Recording recorded = load_recording(kRecording);
  const Recording played = play_all(kind);
  EXPECT_EQ(played.size(), recorded.size());
  std::vector<Difference> all;
  for (const auto& [name, transcript] : played) {
    const std::vector<Difference> found = compare(name, recorded[name], transcript);
    const auto left = unexplained(explained, kind.label, unexplained(explained, "quoratectl", found));
    EXPECT_TRUE(left.empty()) << describe(left, "etcdctl and etcd 3.7.1", "quoratectl and " + kind.label);
    all.insert(all.end(), found.begin(), found.end());
  }
  // An explanation of nothing would hide the next difference.
  for (const Explained& e : explained) {
    if (e.of != kind.label && e.of != "quoratectl") continue;
    EXPECT_TRUE(std::any_of(all.begin(), all.end(), [&](const Difference& d) { return e.explains(e.of, d); }))
        << "no difference matches " << e.pattern;
  }
}

// The runners start whatever etcdctl() names.
class Scripts : public testing::Test {
  void SetUp() override {
    const std::string original = fs::path(etcd_371().binary).replace_filename("etcdctl");
    before_ = replace_etcdctl(is_recording() ? original : QUORATE_BINARY_DIR "/bin/quoratectl");
  }
  void TearDown() override { replace_etcdctl(before_); }

  std::string before_;
};

TEST_F(Scripts, AreRecordedWhenAsked) {
  if (!is_recording()) GTEST_SKIP() << "writes only with QUORATE_RECORD=1";
  save_recording(kRecording, play_all(etcd_371()),
                 "What etcdctl 3.7.1 prints with etcd 3.7.1. Written by QUORATE_RECORD=1.");
}

TEST_F(Scripts, PrintTheSameAgainstQuorate) { expect_as_recorded(quorate()); }

TEST_F(Scripts, PrintTheSameAgainstEtcd34) {
  if (etcd_34().binary.empty()) GTEST_SKIP() << "no etcd 3.4 on PATH (QUORATE_ETCD)";
  expect_as_recorded(etcd_34());
}

TEST_F(Scripts, PrintTheSameAgainstEtcd371) {
  if (etcd_371().binary.empty()) GTEST_SKIP() << "no etcd 3.7.1 (QUORATE_ETCD_NEW)";
  expect_as_recorded(etcd_371());
}

}  // namespace
}  // namespace quorate::test
