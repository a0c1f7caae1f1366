// Work that grows with the data is not ended by a fixed time.
#include <csignal>

#include "system/faults/fixture.h"

namespace quorate::test {
namespace {

class LongWork : public FaultyCluster {
 protected:
  // A defragmentation syncs the engine first.
  void SetUp() override {
    create({}, 1);
    start();
    delay_disk(0, "data", kHung);
    ASSERT_EQ(put(member(0).connect(), "k"), "");
  }
  Command defrag() { return {{kCtl, "--endpoints=" + member(0).endpoint(), "defrag"}}; }
};

TEST_F(LongWork, DefragWaitsWhileTheMemberResponds) {
  Process waiting(defrag(), member(0).folder() + "/defrag");
  Command limited = defrag();
  limited.argv.emplace_back("--command-timeout=6s");
  EXPECT_EQ(run(limited, kEventually).code, 1);
  delay_disk(0, "data", {});
  ASSERT_TRUE(waiting.wait(kEventually));
  EXPECT_NE(waiting.out().find("Finished defragmenting"), std::string::npos) << waiting.err();
}

TEST_F(LongWork, DefragGivesUpOnAMemberThatIsFrozen) {
  member(0).process().signal(SIGSTOP);
  const Ended ended = run(defrag(), kEventually);
  member(0).process().signal(SIGCONT);
  delay_disk(0, "data", {});
  EXPECT_EQ(ended.code, 1);
  EXPECT_NE(ended.err.find("Failed to defragment"), std::string::npos) << ended.err;
}

}  // namespace
}  // namespace quorate::test
