// No setting is dropped in silence, whichever way it is written.
#include <gtest/gtest.h>

#include "host/host_config/node_run.h"

namespace quorate::test::sources {
namespace {

using testing::IsNotSubstring;
using testing::IsSubstring;

class Settings : public testing::Test {
 protected:
  Ended check(std::vector<std::string> flags, const NodeRun::Environment& environment = {}) const {
    flags.emplace_back("--check-config");
    if (!flags[0].starts_with("--config-file")) flags.push_back("--data-dir=" + folder_ / "data");
    return run(flags, environment);
  }
  std::string yaml(const std::string& text) const {
    return "--config-file=" + folder_.write("f.yaml", "data-dir: " + folder_ / "data" + "\n" + text);
  }

  const TempDir folder_;
};

TEST_F(Settings, ProtectionsCountBesideTheFileWhichWins) {
  for (const std::string flag : {"limits-file", "audit-log"}) {
    const std::string variable = flag == "audit-log" ? "QUORATE_AUDIT_LOG" : "QUORATE_LIMITS_FILE";
    const std::string a = folder_.write("a", ""), b = folder_.write("b", "");
    const std::string key = flag + ": ", quoted = key + "\"", option = "--" + flag + "=";
    for (const Ended& result : {check({yaml(key + "''"), option + a}), check({yaml("")}, {{variable, a}})}) {
      EXPECT_PRED_FORMAT2(IsSubstring, quoted + a, result.out);
      EXPECT_PRED_FORMAT2(IsNotSubstring, flag, result.err);
      EXPECT_PRED_FORMAT2(IsNotSubstring, variable, result.err);
    }
    const Ended both = check({yaml(key + b), option + a});
    EXPECT_PRED_FORMAT2(IsSubstring, quoted + b, both.out);
    EXPECT_PRED_FORMAT2(IsSubstring, R"("ignored":"--)" + flag, both.err);
  }
}

TEST_F(Settings, OthersBesideTheFileAreNamedWithoutTheirValues) {
  const Ended result =
      check({yaml(""), "--force-new-cluster", "--discovery-password=hunter2", "--experimental-memory-mlock"},
            {{"ETCD_NAME", "hunter2"}, {"ETCD_TYPO", "hunter2"}, {"ETCD_CORS", ""}, {"QUORATE_MINE", "1"}});
  EXPECT_PRED_FORMAT2(IsSubstring, R"(force-new-cluster: "false")", result.out);
  for (const char* name : {"--force-new-cluster", "--discovery-password", "--experimental-memory-mlock",
                           "ETCD_NAME", "ETCD_TYPO"})
    EXPECT_PRED_FORMAT2(IsSubstring, name, result.err);
  for (const char* text : {"hunter2", "ETCD_CORS", "QUORATE_MINE", "--check-config"})
    EXPECT_PRED_FORMAT2(IsNotSubstring, text, result.err);
}

TEST_F(Settings, KubeadmsFlagsForEtcd35AreTranslated) {
  const Ended result =
      check({"--experimental-initial-corrupt-check", "--experimental-watch-progress-notify-interval", "5s"});
  EXPECT_PRED_FORMAT2(IsSubstring, R"(watch-progress-notify-interval: "5s")", result.out);
  for (const char* flag : {"--feature-gates=InitialCorruptCheck=true", "--watch-progress-notify-interval=5s"})
    EXPECT_PRED_FORMAT2(IsSubstring, flag, result.err);
  for (const char* flag : {"--experimental-enable-v2v3=/a", "--experimental-compaction-batch-limit=x",
                           "--experimental-enable-lease-checkpoint=true,AllAlpha=true"})
    EXPECT_EQ(check({flag}).code, 2) << flag;
}

TEST_F(Settings, TheNewNameOfAFlagWins) {
  const std::string former = "--experimental-compaction-batch-limit=5", now = "--compaction-batch-limit=7";
  for (const Ended& result :
       {check({former, now}), check({now, former}), check({former}, {{"ETCD_COMPACTION_BATCH_LIMIT", "7"}})})
    EXPECT_PRED_FORMAT2(IsSubstring, R"(compaction-batch-limit: "7")", result.out);
  EXPECT_PRED_FORMAT2(IsSubstring, R"(compaction-batch-limit: "1000")",
                      check({}, {{"ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT", "5"}}).out);
  EXPECT_PRED_FORMAT2(
      IsSubstring, R"(feature-gates: "LeaseCheckpoint=false,CompactHashCheck=true")",
      check({"--experimental-enable-lease-checkpoint", "--experimental-compact-hash-check-enabled"},
            {{"ETCD_FEATURE_GATES", "LeaseCheckpoint=false"}})
          .out);
}

TEST_F(Settings, SizesTakeUnitsAndKeepEtcdsNumbers) {
  const std::pair<std::string, std::string> sizes[] = {{"8GiB", "8589934592"}, {"5\xc2\xa0MB", "5000000"},
                                                       {"4096\r", "4096"},     {"010", "8"},
                                                       {"0x1B", "27"},         {"-1", "-1"}};
  for (const auto& [text, bytes] : sizes)
    EXPECT_PRED_FORMAT2(IsSubstring, "quota-backend-bytes: \"" + bytes + "\"",
                        check({}, {{"ETCD_QUOTA_BACKEND_BYTES", text}}).out);
  EXPECT_PRED_FORMAT2(IsSubstring, R"(max-request-bytes: "2097152")",
                      check({yaml("max-request-bytes: 2 MiB")}).out);
  EXPECT_EQ(check({"--quota-backend-bytes=9000000TiB"}).code, 2);
  EXPECT_PRED_FORMAT2(IsSubstring, "ends in a carriage return",
                      split_lines(check({}, {{"ETCD_HEARTBEAT_INTERVAL", "100\r"}}).err).back());
}

TEST_F(Settings, TheCheckShowsTheLimitsThatItHasRead) {
  const std::string file = folder_.write("l.toml",
                                         "[[limit]]\nuser = \"a\\\"b\"\nreads = 0.5\nbytes = '5\xc2\xa0MB'\n"
                                         "[[quota]]\nprefix = '/app/'\nsize = '2GiB'\nenforce = false\n");
  EXPECT_PRED_FORMAT2(IsSubstring,
                      "#   user \"a\\\"b\", 0.5 reads/s, 5000000 bytes/s\n"
                      "#   prefix \"/app/\", 2147483648 bytes, only reported\n",
                      check({"--limits-file=" + file}).out);
}

}  // namespace
}  // namespace quorate::test::sources
