// The share of the CPUs that a member's bcrypt threads get.
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/resource.h>

#include <algorithm>
#include <filesystem>
#include <future>

#include "libs/settings/system_info.h"
#include "support/plugins/member.h"

namespace quorate::test {
namespace {

std::vector<pid_t> bcrypt_threads_of(pid_t process) {
  std::vector<pid_t> threads;
  for (const auto& task : std::filesystem::directory_iterator("/proc/" + std::to_string(process) + "/task"))
    if (read_text(task.path() / "comm") == "bcrypt\n") threads.push_back(std::stoi(task.path().filename()));
  return threads;
}

class BcryptThreadsOnCpus : public testing::TestWithParam<uint32_t> {};
INSTANTIATE_TEST_SUITE_P(Machines, BcryptThreadsOnCpus, testing::Values(2, 6));

TEST_P(BcryptThreadsOnCpus, HaveTheLoopsPriorityAndHalfOfTheCpus) {
  AuthMember member("");
  member.command.argv.back() = "--bcrypt-cost=10";  // so that the logins overlap
  member.command.env.push_back("QUORATE_CPUS=" + std::to_string(GetParam()));
  member.start();
  std::vector<std::future<std::string>> logins(8);
  for (auto& login : logins)
    login = std::async(std::launch::async, [&] { return member.login("root", "root-secret"); });
  for (auto& login : logins) EXPECT_EQ(member.put_team_key(login.get()), "ok");

  const std::vector<pid_t> threads = bcrypt_threads_of(member.pid());
  EXPECT_EQ(threads.size() > 1, GetParam() > 2) << threads.size();
  EXPECT_GE(threads.size(), 1u);
  EXPECT_LE(threads.size(), GetParam() / 2);
  // On Linux, each thread has its own nice value and policy.
  for (const pid_t thread : threads) {
    EXPECT_EQ(getpriority(PRIO_PROCESS, static_cast<id_t>(thread)),
              getpriority(PRIO_PROCESS, static_cast<id_t>(member.pid())));
    EXPECT_EQ(sched_getscheduler(thread), sched_getscheduler(member.pid()));
  }
  EXPECT_EQ(member.stop(), 0);
}

TEST(BcryptThreads, OnlyTheCpusOfTheAffinityMaskCount) {
  const auto count_when_pinned = [] {
    cpu_set_t one{};
    CPU_SET(static_cast<size_t>(sched_getcpu()), &one);
    EXPECT_EQ(sched_setaffinity(0, sizeof one, &one), 0);
    return host::available_cpus();
  };
  EXPECT_EQ(std::async(std::launch::async, count_when_pinned).get(), 1u);
}

}  // namespace
}  // namespace quorate::test
