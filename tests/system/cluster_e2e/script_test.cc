// The ways to a cluster on one's own machine: the Procfile, and scripts/local-cluster.
#include <gtest/gtest.h>
#include <signal.h>

#include "support/process_server/api_client.h"

namespace quorate::test {
namespace {

// The Procfile with this build's binary, free ports and a folder that goes with the test.
class LocalCluster {
 public:
  LocalCluster() {
    std::string text = read_text(QUORATE_SOURCE_DIR "/Procfile");
    const std::vector<std::string> ports = {"2379", "22379", "32379", "12380", "22380", "32380"};
    for (size_t i = 0; i < ports.size(); ++i)
      replace_all(&text, "127.0.0.1:" + ports[i], "PLACE" + std::to_string(i));
    for (size_t i = 0; i < ports.size(); ++i) {
      const std::string free = "127.0.0.1:" + std::to_string(free_port());
      replace_all(&text, "PLACE" + std::to_string(i), free);
      if (i < 3) endpoints_.push_back(free);
    }
    replace_all(&text, "build/release/bin/quorate", quorate().binary);
    write_text(dir_ / "Procfile", text);
  }

  void start(const std::vector<std::string>& names = {}) {
    Command command{{QUORATE_SOURCE_DIR "/scripts/local-cluster", "-f", dir_ / "Procfile"}, {}, {}};
    command.argv.insert(command.argv.end(), names.begin(), names.end());
    process_.push_back(std::make_unique<Process>(command, dir_ / ("log" + std::to_string(process_.size()))));
  }
  // Waits until the process of that name serves.
  bool ready(const std::string& name) {
    return wait_until(Millis(60000),
                      [&] {
                        for (const std::string& line : split_lines(process().out()))
                          if (line.starts_with(name + " | ") &&
                              line.find("ready to serve client requests") != line.npos)
                            return true;
                        return !process().running();
                      }) &&
           process().running();
  }
  Process& process() { return *process_.back(); }
  std::shared_ptr<grpc::Channel> connect(size_t i) const { return connect_to(endpoints_[i]); }

 private:
  TempDir dir_;
  std::vector<std::string> endpoints_;
  std::vector<std::unique_ptr<Process>> process_;
};

TEST(Scripts, LocalClusterStartsThreeAndStopsThem) {
  LocalCluster cluster;
  cluster.start();
  for (const char* name : {"quorate1", "quorate2", "quorate3"})
    ASSERT_TRUE(cluster.ready(name)) << cluster.process().out();
  etcdserverpb::PutRequest put;
  put.set_key("a");
  put.set_value("1");
  ASSERT_TRUE(UnaryCaller(cluster.connect(0)).call("Put", put).status.ok());
  etcdserverpb::RangeRequest get;
  get.set_key("a");
  const auto answer = UnaryCaller(cluster.connect(2)).call("Range", get);
  EXPECT_EQ(static_cast<const etcdserverpb::RangeResponse&>(*answer.message).count(), 1);
  cluster.process().signal(SIGTERM);
  EXPECT_EQ(cluster.process().wait(Millis(30000)).value_or(-1), 0) << cluster.process().out();
  for (size_t i = 0; i < 3; ++i)
    EXPECT_FALSE(UnaryCaller(cluster.connect(i)).call("Range", get, {}, Millis(2000)).status.ok())
        << i << " lives";
}

// Whatever ends the script, its nodes do not stay behind.
TEST(Scripts, LocalClusterLeavesNobodyBehind) {
  LocalCluster cluster;
  cluster.start();
  ASSERT_TRUE(cluster.ready("quorate2")) << cluster.process().out();
  cluster.process().kill();
  etcdserverpb::StatusRequest request;
  EXPECT_TRUE(wait_until(Millis(20000), [&] {
    for (size_t i = 0; i < 3; ++i)
      if (UnaryCaller(cluster.connect(i)).call("Status", request, {}, Millis(500)).status.ok()) return false;
    return true;
  }));
}

TEST(Scripts, LocalClusterSaysWhatItDoesNotKnow) {
  const std::string script = QUORATE_SOURCE_DIR "/scripts/local-cluster";
  const Ended unknown = run({{script, "-f", QUORATE_SOURCE_DIR "/Procfile", "nobody"}, {}, {}});
  EXPECT_EQ(unknown.code, 2);
  EXPECT_NE(unknown.err.find("has no process nobody"), std::string::npos) << unknown.err;
  EXPECT_EQ(run({{script, "-f", "/nonexistent/Procfile"}, {}, {}}).code, 2);
  EXPECT_NE(run({{script, "-h"}, {}, {}}).out.find("usage: "), std::string::npos);
}

}  // namespace
}  // namespace quorate::test
