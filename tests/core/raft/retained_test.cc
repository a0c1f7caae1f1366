// A leader that sends entries which have left its memory.
#include "core/raft/solo.h"

namespace quorate::raft::testing {
namespace {

constexpr MemberId kBehind{3};

// Member 1 leads in term 4. Its log, entries 2 to 6 of terms 2, 2, 3, 3, 4, is compacted; member 3 has
// entry 2.
class Retained : public ::testing::Test {
 protected:
  void SetUp() override {
    lead(node, 3);
    (void)sent<AppendEntries>(node);
    node->step(MemberId(2), AppendResponse{Term(4), false, Index(6), {}, {}});
    node.pump();
    ASSERT_EQ(node->applied_index(), Index(6));
    node->compact(Index(6));
  }
  Ready acknowledge(uint64_t index) {
    node->step(kBehind, AppendResponse{Term(4), false, Index(index), {}, {}});
    return node.pump();
  }
  Ready reject_probe() {
    node->step(kBehind, AppendResponse{Term(4), true, Index(5), Index(2), Term(2)});
    return node.pump();
  }
  EntriesWanted first_read() {
    node->retain_log(kBehind, Index(2));
    reject_probe();
    const Ready ready = acknowledge(2);
    EXPECT_EQ(ready.entries_wanted.size(), 1u);
    return ready.entries_wanted.at(0);
  }
  static std::vector<AppendEntries> appends(const Ready& ready) {
    std::vector<AppendEntries> all;
    for (const Envelope& e : ready.messages) {
      const auto* m = std::get_if<AppendEntries>(&e.message);
      if (m != nullptr && e.to == kBehind) all.push_back(*m);
    }
    return all;
  }

  Node node = solo(3, 3, {2, 2, 3, 3});
};

TEST_F(Retained, AMemberBeforeTheRetainedLogGetsASnapshot) {
  node->retain_log(kBehind, Index(3));
  const Ready ready = reject_probe();
  EXPECT_EQ(ready.need_snapshot.size(), 1u);
  EXPECT_TRUE(ready.entries_wanted.empty());
}

TEST_F(Retained, AProbeReadsNothing) {
  node->retain_log(kBehind, Index(2));
  const Ready ready = reject_probe();
  EXPECT_TRUE(ready.need_snapshot.empty());
  EXPECT_TRUE(ready.entries_wanted.empty());
  const std::vector<AppendEntries> probes = appends(ready);
  ASSERT_EQ(probes.size(), 1u);
  EXPECT_EQ(probes[0].prev_index, Index(2));
  EXPECT_EQ(probes[0].prev_term, Term(2));
}

TEST_F(Retained, EntriesAreReadTermByTermAndOneReadAtATime) {
  EntriesWanted wanted = first_read();
  EXPECT_EQ(std::tuple(wanted.first, wanted.last, wanted.term), std::tuple(Index(3), Index(3), Term(2)));
  EXPECT_TRUE(acknowledge(2).entries_wanted.empty());
  ASSERT_TRUE(node->on_entries_read(wanted, {entry(3, 2)}));
  wanted = node.pump().entries_wanted.at(0);
  EXPECT_EQ(std::tuple(wanted.first, wanted.last, wanted.term), std::tuple(Index(4), Index(5), Term(3)));
  ASSERT_TRUE(node->on_entries_read(wanted, {entry(4, 3), entry(5, 3)}));
  const std::vector<AppendEntries> m = appends(node.pump());
  ASSERT_EQ(m.size(), 1u);
  EXPECT_EQ(std::tuple(m[0].term, m[0].prev_index, m[0].prev_term), std::tuple(Term(4), Index(3), Term(2)));
  EXPECT_EQ(m[0].entries.size(), 2u);
}

TEST_F(Retained, AnEntryOfAnotherTermIsNotSent) {
  EXPECT_FALSE(node->on_entries_read(first_read(), {entry(3, 1)}));
  const Ready ready = node.pump();
  EXPECT_TRUE(appends(ready).empty());
  EXPECT_EQ(ready.need_snapshot.size(), 1u);
}

TEST_F(Retained, AFailedReadLeadsToASnapshot) {
  EXPECT_FALSE(node->on_entries_read(first_read(), {}));
  EXPECT_EQ(node.pump().need_snapshot.size(), 1u);
}

TEST_F(Retained, AReadThatEndsAfterTheLeadershipSendsNothing) {
  const EntriesWanted wanted = first_read();
  node->resign();
  EXPECT_TRUE(node->on_entries_read(wanted, {entry(3, 2)}));
  EXPECT_TRUE(appends(node.pump()).empty());
}

}  // namespace
}  // namespace quorate::raft::testing
