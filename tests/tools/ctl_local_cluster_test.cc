// `quoratectl local-cluster`.
#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>

#include "support/tools/ctl_run.h"
#include "tools/ctl/local_cluster/plan.h"

namespace quorate::test {
namespace {

namespace local = ctl::local_cluster;

TEST(LocalClusterPlan, SkipsBusyPortsAndTakesEnginesInTurn) {
  const local::Plan plan =
      local::make_plan({.engines = {"a", "b"}}, [](uint16_t port) { return port != 2381; });
  const std::string text = local::format_plan(plan);
  EXPECT_EQ(text, "quoratectl local-cluster 1\nhttp 2379\na 2379 2380\nb 2382 2383\na 2384 2385\n");
  EXPECT_EQ(local::format_plan(local::parse_plan(text).value_or(local::Plan())), text);
  EXPECT_FALSE(local::parse_plan(text.substr(0, text.size() - 1)));
  EXPECT_EQ(local::conflicts(plan, {.members = 3, .engines = {"a", "b"}}), "");
  EXPECT_EQ(local::conflicts(plan, {5, {"a"}, true, 1}),
            "--members=3 --engines=a,b,a --tls=false --port=2379");
  EXPECT_ANY_THROW(local::make_plan({.port = 65531}, [](uint16_t) { return true; }));
}

class LocalCluster : public testing::Test {
 protected:
  Command command(const std::string& flags) const {
    return command_for(unused_endpoint(),
                       "local-cluster --data-dir='" + data_ + "' --port=" + port_ + " " + flags);
  }
  // Waits until the cluster is ready.
  testing::AssertionResult start(const std::string& flags) {
    Command line = command(flags + " -- --election-timeout=500 --heartbeat-interval=50");
    line.env = {"ETCD_NAME=another"};  // would conflict with a member's flag
    process_ = std::make_unique<Process>(line, dir_ / ("log" + std::to_string(++starts_)));
    if (prints("Ctrl-C stops")) return testing::AssertionSuccess();
    return testing::AssertionFailure() << process_->out() << process_->err();
  }
  bool prints(const std::string& text) {
    wait_until(kWait, [&] { return has(process_->out(), text) || !process_->running(); });
    return has(process_->out(), text);
  }
  // The rest of the first line of the output that has `text`.
  std::string after(const std::string& text) const {
    const std::string out = process_->out();
    return split_lines(out.substr(out.find(text) + text.size()))[0];
  }
  pid_t pid_of(const std::string& name) const { return std::stoi(after("Started " + name + " as process ")); }
  std::string ctl(const std::string& line) const { return outcome(after("ETCDCTL_ENDPOINTS="), line); }
  int interrupt() {
    process_->signal(SIGINT);
    return process_->wait(kWait).value_or(-1);
  }
  // An orphan may stay a zombie, which has no command line.
  static bool is_running(pid_t pid) {
    return !read_text("/proc/" + std::to_string(pid) + "/cmdline").empty();
  }

  TempDir dir_;
  const std::string data_ = dir_ / "data", port_ = std::to_string(free_port());
  int starts_ = 0;
  std::unique_ptr<Process> process_;
};

TEST_F(LocalCluster, RunsUntilInterruptedAndKeepsItsData) {
  ASSERT_TRUE(start("--engines=rocksdb,lmdb"));
  EXPECT_EQ(ctl("put a 1"), "0 OK\n");
  EXPECT_PRED2(has, process_->out(), "run \"quoratectl console\"");
  const std::string status = ctl("status");
  for (const char* part : {" n3 ", " rocksdb ", " lmdb ", "Nothing needs attention"})
    EXPECT_PRED2(has, status, part);
  EXPECT_PRED2(has, outcome(run(command(""))), "is already running at " + after("ETCDCTL_ENDPOINTS="));

  kill(pid_of("n2"), SIGKILL);
  ASSERT_TRUE(prints("n2 was killed by SIGKILL.")) << process_->out();
  process_->signal(SIGUSR1);
  ASSERT_TRUE(prints("n2 is ready.")) << process_->out();

  EXPECT_TRUE(is_running(pid_of("n1")));
  EXPECT_EQ(interrupt(), 0) << process_->err();
  EXPECT_FALSE(is_running(pid_of("n1")) || is_running(pid_of("n3")));
  EXPECT_PRED2(has, outcome(run(command("--members=5"))), "was created with --members=3; keep that");
  ASSERT_TRUE(start(""));
  EXPECT_EQ(ctl("get a"), "0 a\n1\n");
  EXPECT_EQ(interrupt(), 0) << process_->err();
}

TEST_F(LocalCluster, ServesTlsAndLeavesNoMemberBehindWhenKilled) {
  ASSERT_TRUE(start("--members=2 --engines=memory --tls"));
  EXPECT_TRUE(after("ETCDCTL_ENDPOINTS=").starts_with("https://"));
  EXPECT_EQ(ctl("put a 1 --cacert=" + after("ETCDCTL_CACERT=")), "0 OK\n");
  process_->kill();
  EXPECT_TRUE(wait_until(kWait, [&] { return !is_running(pid_of("n1")) && !is_running(pid_of("n2")); }));
}

TEST_F(LocalCluster, ShowsWhyAMemberDidNotStartAndThenStartsAfresh) {
  const std::string result = outcome(run(command("-- --no-such-flag")));
  for (const char* part : {"no-such-flag", "Error: the cluster did not start"})
    EXPECT_PRED2(has, result, part);
  ASSERT_TRUE(start("--members=1 --engines=memory"));
  EXPECT_EQ(interrupt(), 0) << process_->err();
}

TEST_F(LocalCluster, RefusesMistakes) {
  const std::pair<const char*, const char*> cases[] = {
      {"--members=0", "128 Error: --members must be from 1 to 9"},
      {"--port=70000", "128 Error: --port must be from 1 to 65535"},
      {"--engines=roksdb", R"(4 Error: an engine cannot be "roksdb"; did you mean "rocksdb"?)"},
      {"5", R"(128 Error: unexpected argument "5")"},
      {"--members=1 --engines=lmdb,memory",
       "128 Error: --engines names more engines than there are members"}};
  for (const auto& [flags, error] : cases) EXPECT_PRED2(has, outcome(run(command(flags))), error);
  std::filesystem::create_directory(data_);
  write_text(data_ + "/cluster.txt", "mine");
  EXPECT_PRED2(has, outcome(run(command(""))), "is not empty");
  EXPECT_EQ(read_text(data_ + "/cluster.txt"), "mine");
}

}  // namespace
}  // namespace quorate::test
