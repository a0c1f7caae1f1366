// --check-config and the start agree, apart from the differences in docs/reference/server.md.
#include <gtest/gtest.h>
#include <linux/capability.h>
#include <sys/prctl.h>

#include <csignal>
#include <filesystem>
#include <map>

#include "host/host_config/node_run.h"

namespace quorate::test::verdicts {
namespace {

namespace fs = std::filesystem;
using testing::IsSubstring;
using Flags = std::vector<std::string>;

enum Data { kNone, kSingle, kWithLearner, kOneOfThree, kRunning };
enum Refuser { kBoth, kOnlyCheck, kOnlyStart };

struct Row {
  const char* name;
  Data data;
  std::string script;  // runs in the folder that holds `data`
  std::string flag;    // "@" stands for that folder
  std::string error;   // a part of it; empty: the member starts
  Refuser refuser = kBoth;
};

constexpr char kLoseLog[] = "rm -r data/member/wal";
constexpr char kDamageLog[] = "truncate -s 100 data/member/wal/*.wal";
constexpr char kRenameEngine[] = "mv data/member/rocksdb-* data/member/rocksdb-0000000000000007";
constexpr char kUseLmdb[] = "printf '[storage]\\nplugin=\"storage-lmdb\"' > p.toml";

std::vector<Row> rows() {
  return {
      {"NewMember", kNone, "", "", ""},
      {"Restart", kSingle, "", "", ""},
      {"Forced", kOneOfThree, "", "--force-new-cluster", ""},
      {"FlagOfEtcd35", kNone, "", "--experimental-initial-corrupt-check=true", ""},
      {"SizeWithASpace", kNone,
       "printf '[storage]\\nplugin=\"storage-rocksdb\"\\noptions.block_cache=\"64 MB\"' > p.toml",
       "--plugins=@/p.toml", ""},
      {"DataIsAFile", kNone, "touch data", "", "Not a directory"},
      {"DanglingLink", kNone, "ln -s gone data", "", "dangling symbolic link"},
      {"NotInTheCluster", kNone, "", "--initial-cluster=b=http://127.0.0.1:1", "initial"},
      {"ForeignAddress", kNone, "", "--listen-metrics-urls=http://192.0.2.1:2381", "bind: "},
      {"MetricsWithoutHttp", kNone,
       "mkdir -m 700 data; printf "
       "'[[transport]]\\nplugin=\"transport-tcp\"\\n[peer]\\ntransport=\"transport-tcp\"' "
       "> data/plugins.toml",
       "--listen-metrics-urls=unix://@/metrics", "no transport"},
      {"NoCertificate", kNone, "", "--listen-metrics-urls=unixs://@/metrics", "--listen-metrics-urls"},
      {"BadLimits", kNone, "echo '[[limit]]' > l.toml", "--limits-file=@/l.toml", "must name exactly one"},
      {"NoFolderForTheAuditLog", kNone, "", "--audit-log=@/gone/audit", "--audit-log"},
      {"AuditLogInANewDirectory", kNone, "", "--audit-log=@/data/audit", ""},
      {"DanglingMember", kNone, "mkdir data; ln -s gone data/member", "", "dangling symbolic link"},
      {"NoSnapshot", kNone, "", "--restore-from=@/gone.db", "gone.db"},
      {"OtherEngine", kSingle, kUseLmdb, "--plugins=@/p.toml", "written by the engine 'rocksdb'"},
      {"UnfinishedMigration", kSingle, std::string(kUseLmdb) + "; mkdir data/member/lmdb-0000000000000002",
       "--plugins=@/p.toml", "written by the engine 'rocksdb'"},
      {"OtherWalDir", kOneOfThree, "", "--wal-dir=@/wal", "without --wal-dir"},
      {"LostLog", kSingle, kLoseLog, "", "there is no write-ahead log"},
      {"LostLogAndIdentity", kSingle, "rm -r data/member/wal data/member/identity", "",
       "there is no write-ahead log"},
      {"LostLogBesideALearner", kWithLearner, kLoseLog, "", "there is no write-ahead log"},
      {"LostLogBesideVoters", kOneOfThree, kLoseLog, "", ""},
      {"LostLogAndForced", kOneOfThree, kLoseLog, "--force-new-cluster", "remove --force-new-cluster"},
      {"DamagedLog", kSingle, kDamageLog, "", "the write-ahead log is damaged"},
      {"DamagedLogBesideVoters", kOneOfThree, kDamageLog, "", ""},
      {"LogOfAnEarlierEngine", kSingle, kRenameEngine, "", "the log may be an older one"},
      {"LogOfAnEarlierEngineBesideVoters", kOneOfThree, kRenameEngine, "", ""},
      {"DamagedForceMarker", kSingle, "echo x > data/member/forced", "--force-new-cluster", "is damaged"},

      {"InUse", kRunning, "", "", "another process is using", kOnlyStart},
      {"DamageInsideTheEngine", kSingle, "truncate -s 3 data/member/rocksdb-*/CURRENT", "",
       "the engine 'rocksdb'", kOnlyStart},
      {"CacheAboveTheMemory", kNone,
       "printf '[storage]\\nplugin=\"storage-rocksdb\"\\noptions.block_cache=\"2GiB\"' > p.toml",
       "--plugins=@/p.toml", "do not fit", kOnlyCheck},
  };
}

class Verdict : public testing::TestWithParam<size_t> {
 protected:
  static std::string new_url() { return "http://127.0.0.1:" + std::to_string(free_port()); }

  void make_data(Data data) {
    if (data == kNone) return;
    if (data == kOneOfThree)
      flags_.push_back("--initial-cluster=a=" + peer_ + ",b=" + new_url() + ",c=" + new_url());
    NodeRun& member = member_.emplace(flags_);
    ASSERT_TRUE(member.wait_for(data == kOneOfThree ? kStarted : "ready to serve")) << member.err();
    if (data == kRunning) return;
    if (data == kWithLearner) {
      const std::string identity = read_text(folder_ / "data/member/identity");
      shell("curl -f --noproxy '*' " + client_ +
            R"(/v3/cluster/member/add -d '{"isLearner":true,"peerURLs":[")" + new_url() + "\"]}'");
      ASSERT_TRUE(wait_until(Millis(30'000),
                             [&] { return read_text(folder_ / "data/member/identity") != identity; }));
    }
    member.signal(SIGTERM);
    ASSERT_EQ(member.wait(), 0) << member.err();
  }
  void shell(const std::string& script) const {
    const Ended ended =
        run(Command{{"/bin/sh", "-ec", "umask 022; cd \"$0\"; " + script, folder_.path()}, {}, {}});
    ASSERT_EQ(ended.code, 0) << ended.err;
  }
  auto modification_times() const {
    std::map<std::string, fs::file_time_type> times;
    std::error_code ignored;
    for (const auto& entry : fs::recursive_directory_iterator(folder_.path()))
      times[entry.path()] = entry.last_write_time(ignored);
    return times;
  }
  static void expect_refusal(int code, const std::string& log, const std::string& error) {
    ASSERT_EQ(code, 1) << log;
    EXPECT_PRED_FORMAT2(IsSubstring, error, split_lines(log).back());
  }

  static constexpr char kStarted[] = "serving peer traffic";
  const TempDir folder_;
  const std::string client_ = new_url(), peer_ = new_url();
  Flags flags_ = {"--name=a",
                  "--data-dir=" + folder_ / "data",
                  "--memory-bytes=1073741824",
                  "--listen-client-urls=" + client_,
                  "--advertise-client-urls=" + client_,
                  "--listen-peer-urls=" + peer_,
                  "--initial-advertise-peer-urls=" + peer_};
  std::optional<NodeRun> member_;
};

TEST_P(Verdict, IsThatOfTheStart) {
  Row row = rows()[GetParam()];
  ASSERT_NO_FATAL_FAILURE(make_data(row.data));
  shell(row.script);
  replace_all(&row.flag, "@", folder_.path());
  if (!row.flag.empty()) flags_.push_back(row.flag);

  const auto before = row.data == kRunning ? std::nullopt : std::optional(modification_times());
  const Ended check = run(flags_, {{"QUORATE_CHECK_CONFIG", "true"}});
  EXPECT_TRUE(!before || *before == modification_times());
  if (row.error.empty() || row.refuser == kOnlyStart) {
    ASSERT_EQ(check.code, 0) << check.err;
    EXPECT_PRED_FORMAT2(IsSubstring,
                        row.data == kRunning ? "A member is running" : "# The configuration is valid",
                        split_lines(check.out).back());
    EXPECT_EQ(check.err.find("a start would rebuild") != std::string::npos,
              row.data == kOneOfThree && !row.script.empty());
  } else {
    expect_refusal(check.code, check.err, row.error);
  }

  NodeRun start(flags_);
  const bool has_started = start.wait_for(kStarted);
  ASSERT_EQ(has_started, row.error.empty() || row.refuser == kOnlyCheck) << start.err();
  if (has_started) return;
  const int code = start.wait();
  expect_refusal(code, start.err(), row.error);
}

TEST_F(Verdict, DependsOnTheModeOfTheMembersOwnDirectory) {
  ASSERT_NO_FATAL_FAILURE(make_data(kSingle));
  flags_.emplace_back("--check-config");
  for (const std::string folder : {"data", "data/member"}) {
    shell("chmod 500 " + folder);
    const auto obey_modes = [] { prctl(PR_CAPBSET_DROP, CAP_DAC_OVERRIDE); };
    if (run(Command{{"/bin/sh", "-c", "test -w " + folder_ / folder}, {}, {}, obey_modes}).code == 0)
      GTEST_SKIP() << "root cannot give up CAP_DAC_OVERRIDE here";
    NodeRun check(flags_, {}, obey_modes);
    EXPECT_EQ(check.wait(), folder == "data" ? 0 : 1) << check.err();
    shell("chmod 700 " + folder);
  }
}

INSTANTIATE_TEST_SUITE_P(CheckConfig, Verdict, testing::Range<size_t>(0, rows().size()),
                         [](const auto& row) { return rows()[row.param].name; });

}  // namespace
}  // namespace quorate::test::verdicts
