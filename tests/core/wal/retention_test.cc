// Released segments that are kept for reading.
#include <algorithm>

#include "support/wal/machine.h"

namespace quorate::wal {
namespace {

constexpr uint64_t kSegment = 64 << 10;
constexpr uint64_t kNoLimit = UINT64_MAX;

raft::Entry numbered(uint64_t term, uint64_t index) {
  return entry(term, index,
               "<" + std::to_string(term) + "/" + std::to_string(index) + ">" + std::string(900, 'x'));
}

class Retention : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(m.create().ok()); }

  void write(uint64_t term, uint64_t first, uint64_t last) {
    for (uint64_t i = first; i <= last; ++i) ASSERT_TRUE(m.append({numbered(term, i)}).ok());
  }
  void release(uint64_t index) {
    m.wal->release(Index(index));
    m.executor.run_until_idle();
  }
  void retain(std::optional<Index> after, uint64_t max_bytes = kNoLimit) {
    m.wal->retain(after, max_bytes);
    m.executor.run_until_idle();
  }
  // Reads the range piece by piece, and expects what write() wrote.
  Status read(uint64_t term, uint64_t first, uint64_t last) {
    while (first <= last) {
      Status status(Code::kInternal, "no result");
      ReadResult result;
      m.wal->read({Index(first), Index(last), Term(term)}, cursor, 5000, [&](const Status& s, ReadResult r) {
        status = s;
        result = std::move(r);
      });
      m.executor.run_until_idle();
      if (!status.ok()) return status;
      if (result.entries.empty()) return Status(Code::kInternal, "no entries");
      for (const raft::Entry& e : result.entries) EXPECT_EQ(text(e), text(numbered(term, first++)));
      cursor = result.cursor;
    }
    EXPECT_EQ(first, last + 1);
    return {};
  }
  std::vector<std::string> retained() {
    std::vector<std::string> names = m.files->names("/data/wal");
    std::erase_if(names, [](const std::string& name) { return !name.starts_with("retained-"); });
    return names;
  }

  Machine m;
  ReadCursor cursor;
};

TEST_F(Retention, ReleasedEntriesAreReadUntilTheyAreNotWanted) {
  retain(Index(100));
  write(1, 1, 500);
  release(490);
  EXPECT_LE(m.wal->discarded(), Index(100));
  EXPECT_GE(retained().size(), 5u);
  EXPECT_EQ(m.wal->stats().retained_bytes, retained().size() * kSegment);
  EXPECT_TRUE(read(1, 101, 500).ok());

  const size_t before = retained().size();
  retain(Index(300));
  EXPECT_LT(retained().size(), before);
  EXPECT_TRUE(read(1, 301, 500).ok());
  EXPECT_FALSE(read(1, 101, 500).ok());

  retain(std::nullopt);
  EXPECT_EQ(retained().size(), 0u);
  EXPECT_EQ(m.wal->stats().retained_bytes, 0u);
}

TEST_F(Retention, OverwrittenEntriesAreSkipped) {
  retain(Index(0));
  write(1, 1, 200);
  write(2, 50, 120);
  ASSERT_TRUE(m.append({numbered(2, 121), numbered(3, 122), numbered(3, 123)}).ok());
  write(3, 124, 300);
  release(300);
  EXPECT_TRUE(read(1, 1, 49).ok());
  EXPECT_TRUE(read(2, 50, 121).ok());
  EXPECT_TRUE(read(3, 122, 300).ok()) << "it begins in the batch where the last range ended";
  EXPECT_TRUE(read(2, 60, 70).ok()) << "the cursor is of another read";
  EXPECT_EQ(read(4, 60, 70).code(), Code::kCorruption);
}

TEST_F(Retention, TheOldestSegmentsGoAtTheLimit) {
  retain(Index(0), 2 * kSegment);
  write(1, 1, 500);
  release(500);
  EXPECT_EQ(retained().size(), 2u);
  EXPECT_GT(m.wal->discarded(), Index(0));
  EXPECT_TRUE(read(1, m.wal->discarded().value + 1, 500).ok());
}

TEST_F(Retention, ItTakesAtMostHalfOfTheFreeSpace) {
  constexpr uint64_t kDisk = 30 * kSegment;
  m.files->set_quota(kDisk);
  retain(Index(0));
  uint64_t most = 0;
  for (uint64_t i = 1; i <= 3000; ++i) {
    ASSERT_TRUE(m.append({numbered(1, i)}).ok()) << i;
    release(i);
    most = std::max(most, m.wal->stats().retained_bytes);
  }
  EXPECT_GT(most, 4 * kSegment);
  EXPECT_LT(most, kDisk / 2);
  EXPECT_GT(m.wal->discarded(), Index(0));
}

TEST_F(Retention, ItGivesWayWhenOthersFillTheDisk) {
  retain(Index(0));
  write(1, 1, 300);
  release(290);
  for (const uint64_t free_segments : {10, 4}) {
    m.files->set_quota(m.wal->stats().bytes_on_disk + free_segments * kSegment);
    m.executor.advance(1'000'000'000);
    retain(Index(0));
    EXPECT_EQ(retained().empty(), free_segments == 4);
  }
  EXPECT_GT(m.wal->discarded(), Index(0));
}

TEST_F(Retention, DamageFailsTheReadAndNothingElse) {
  retain(Index(0));
  write(1, 1, 300);
  release(290);
  const std::string path = "/data/wal/" + retained().at(0);
  const uint64_t payload = m.files->get(path).find("<1/20>");
  // In the entry, in its batch's header, and in both copies of the segment's header.
  for (const std::vector<uint64_t>& offsets :
       std::vector<std::vector<uint64_t>>{{payload + 50}, {payload / 512 * 512 + 20}, {30, 4096 + 30}}) {
    for (uint64_t offset : offsets) m.files->flip_bit(path, offset, 1);
    const Status s = read(1, 1, 300);
    EXPECT_EQ(s.code(), Code::kCorruption);
    EXPECT_NE(std::string(s.text()).find(path), std::string::npos) << s.text();
    for (uint64_t offset : offsets) m.files->flip_bit(path, offset, 1);
  }
  EXPECT_TRUE(read(1, 1, 300).ok());
  write(1, 301, 302);
}

TEST_F(Retention, AStartDeletesRetainedSegmentsUnread) {
  retain(Index(0));
  write(1, 1, 300);
  release(290);
  m.files->put("/data/wal/" + retained().at(0), {});
  m.kill();
  m.files->power_cut(PowerCut::keep_none());
  ASSERT_TRUE(m.recover().ok());
  EXPECT_EQ(m.recovered.start.index, Index(290));
  EXPECT_EQ(m.recovered.last.index, Index(300));
  EXPECT_EQ(retained().size(), 0u);
}

}  // namespace
}  // namespace quorate::wal
