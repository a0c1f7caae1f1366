// The programs in docs/examples/client, built against an installed prefix.
#include <algorithm>
#include <filesystem>

#include "tools/client/fixture.h"

namespace quorate::client {
namespace {

void run(const std::vector<std::string>& argv) {
  const test::Ended ended = test::run({argv}, Millis(240000));
  if (ended.code != 0) throw std::runtime_error(argv[1] + " failed:\n" + ended.out + ended.err);
}

void build_examples(const test::TempDir& dir) {
  run({QUORATE_CMAKE, "--install", QUORATE_BINARY_DIR, "--component", "client", "--prefix",
       dir / "installed"});
  std::filesystem::rename(dir / "installed", dir / "moved");
  run({QUORATE_CMAKE, "-S", std::string(QUORATE_SOURCE_DIR) + "/docs/examples/client", "-B", dir / "build",
       "-GNinja", "-DCMAKE_PREFIX_PATH=" + (dir / "moved"),
       std::string("-DCMAKE_CXX_COMPILER=") + QUORATE_CXX,
       std::string("-DCMAKE_CXX_FLAGS=-Wall -Wextra -Werror ") + QUORATE_CXX_FLAGS});
  run({QUORATE_CMAKE, "--build", dir / "build", "-j2"});
}

testing::AssertionResult prints(test::Process& process, const std::string& expected) {
  eventually([&] { return !process.running() || process.out() == expected; });
  return testing::AssertionResult(process.out() == expected) << process.out() << process.err();
}

TEST(Examples, BuildAgainstThePackageAndSurviveALeaderKill) {
  const test::TempDir dir;
  build_examples(dir);
  Members cluster(quorate_binary(), 3);
  const Client client = client_for(cluster.endpoints());
  const std::string endpoints = cluster.endpoint(0) + "," + cluster.endpoint(1) + "," + cluster.endpoint(2);
  int started = 0;
  const auto start = [&](const std::string& name, std::vector<std::string> argv) {
    argv.insert(argv.begin(), {dir / ("build/" + name), endpoints});
    return test::Process({argv}, dir / std::to_string(++started));
  };
  const auto lease_of = [&](const std::string& key) { return must(client.get(key)).kvs.at(0).lease; };

  ASSERT_OK(client.put("app/a", "1"));
  test::Process config = start("config", {"app/"}), instance = start("registry", {"web", "a:80"});
  test::Process alice = start("election", {"alice"}), observer = start("election", {});
  ASSERT_TRUE(prints(config, "loaded\napp/a=1\n"));
  ASSERT_TRUE(prints(instance, "registered\n"));
  ASSERT_TRUE(prints(alice, "leading\n"));
  ASSERT_TRUE(prints(observer, "leader: alice\n"));
  test::Process bob = start("election", {"bob"});
  ASSERT_TRUE(eventually([&] { return must(client.get(KeyRange::prefix("scheduler/"))).count == 2; }));

  constexpr size_t kRounds = 40, kItems = 100;
  std::vector<std::string> push = {"push"};
  std::string items;
  for (size_t i = 0; i < kItems; ++i) items.append(push.emplace_back(std::to_string(i))).append("\n");
  const size_t leader = cluster.leader();
  test::Process consumer = start("queue", {"pop", std::to_string(kItems)}), producer = start("queue", push);
  test::Process locker1 = start("lock", {std::to_string(kRounds)}),
                locker2 = start("lock", {std::to_string(kRounds)});
  ASSERT_TRUE(eventually([&] { return !consumer.out().empty() && !locker1.out().empty(); }));
  cluster.process(leader).kill();

  for (test::Process* process : {&producer, &consumer, &locker1, &locker2})
    EXPECT_EQ(process->wait(kLimit), 0) << process->err();
  EXPECT_EQ(consumer.out(), items);
  std::string holders = must(client.get("holders")).kvs.at(0).value;
  test::replace_all(&holders, "]", "\n");
  std::vector<Revision> revisions;
  for (const std::string& line : test::split_lines(holders)) revisions.push_back(std::stoll(line.substr(1)));
  EXPECT_EQ(revisions.size(), 2 * kRounds);
  EXPECT_EQ(std::adjacent_find(revisions.begin(), revisions.end(), std::greater_equal<>()), revisions.end());

  ASSERT_OK(client.put("app/b", "2"));
  ASSERT_OK(client.del("app/a"));
  EXPECT_TRUE(prints(config, "loaded\napp/a=1\napp/b=2\napp/a deleted\n"));

  EXPECT_EQ(alice.out(), "leading\n");
  EXPECT_EQ(bob.out(), "");
  ASSERT_OK(client.revoke(must(current_leader(client, "scheduler")).value().lease));
  EXPECT_TRUE(prints(alice, "leading\nlost\n"));
  EXPECT_TRUE(prints(bob, "leading\n"));
  EXPECT_TRUE(prints(observer, "leader: alice\nleader: bob\n"));

  ASSERT_OK(client.revoke(lease_of("services/web/a:80")));
  EXPECT_TRUE(prints(instance, "registered\nlost: the lease has expired or was revoked\nregistered\n"));
  test::Process list = start("registry", {"web"});
  EXPECT_TRUE(prints(list, "a:80\n"));
}

}  // namespace
}  // namespace quorate::client
