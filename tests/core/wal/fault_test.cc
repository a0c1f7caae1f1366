// A full disk, and a disk that fails.
#include <gtest/gtest.h>

#include "support/plugin_host.h"
#include "support/wal/machine.h"

namespace quorate::wal {
namespace {

Batch vote(uint64_t term) {
  Batch b;
  b.hard_state = raft::HardState{Term(term), MemberId(1)};
  return b;
}

// Appends entries until that is refused.
Status fill(Machine* m, uint64_t term) {
  for (;;)
    if (Status s = m->append({entry(term, m->wal->last().index.value + 1, std::string(3000, 'x'))}); !s)
      return s;
}

TEST(WalFull, RefusesEntriesKeepsRaftAliveAndResumes) {
  Machine m;
  m.files->set_quota(6 * (64 << 10));
  ASSERT_TRUE(m.create().ok());
  Status s = fill(&m, 1);
  EXPECT_EQ(s.code(), Code::kNoSpace) << s.text();
  EXPECT_FALSE(m.wal->failed());
  Position last = m.wal->last();
  EXPECT_EQ(m.wal->durable(), last);
  EXPECT_EQ(m.append({entry(1, last.index.value + 1, std::string(3000, 'x'))}).code(), Code::kNoSpace);
  EXPECT_EQ(m.wal->last(), last) << "a refused entry is not in the log";

  for (uint64_t term = 2; term < 10; ++term) EXPECT_TRUE(m.append(vote(term)).ok()) << term;
  EXPECT_TRUE(m.append({entry(10, last.index.value + 1, "")}).ok()) << "a new leader's no-op";
  m.files->power_cut(PowerCut::random(1));
  m.kill();
  ASSERT_TRUE(m.recover().ok());
  EXPECT_EQ(m.recovered.hard_state.term, Term(9));
  EXPECT_EQ(m.recovered.last, (Position{last.index + 1, Term(10)}));

  m.files->set_quota(20 * (64 << 10));
  EXPECT_TRUE(m.append({entry(10, last.index.value + 2, std::string(3000, 'x'))}).ok())
      << "no restart needed";
}

TEST(WalFull, ReleasingMakesRoom) {
  Machine m;
  m.files->set_quota(6 * (64 << 10));
  ASSERT_TRUE(m.create().ok());
  EXPECT_EQ(fill(&m, 1).code(), Code::kNoSpace);
  m.wal->release(m.wal->durable().index);
  m.executor.run_until_idle();
  for (int i = 0; i < 20; ++i)
    EXPECT_TRUE(m.append({entry(1, m.wal->last().index.value + 1, std::string(3000, 'x'))}).ok()) << i;
}

TEST(WalFull, WhatStandsBehindARefusedAppendIsRefusedWithIt) {
  // A vote that became durable while entries before it did not would let Raft take those for durable, too.
  for (uint64_t steps = 0; steps < 12; ++steps) {
    Machine m;
    m.files->set_quota(6 * (64 << 10));
    ASSERT_TRUE(m.create().ok());
    EXPECT_EQ(fill(&m, 1).code(), Code::kNoSpace);
    uint64_t last = m.wal->last().index.value;
    std::vector<std::string> answers;
    auto note = [&](const Status& s, const Appended&) { answers.push_back(plugin::code_name(s.code())); };
    Batch a, b;
    a.entries = {entry(1, last + 1, std::string(3000, 'x'))};
    b.entries = {entry(1, last + 2, "y")};
    m.wal->append(std::move(a), note);
    m.wal->append(std::move(b), note);
    for (uint64_t i = 0; i < steps && answers.empty(); ++i) m.executor.step();
    bool known = !answers.empty();
    m.wal->append(vote(4), note);
    m.executor.run_until_idle();
    EXPECT_EQ(answers, (std::vector<std::string>{"no_space", "no_space", known ? "ok" : "no_space"}))
        << steps;
    EXPECT_TRUE(m.append(vote(5)).ok());
  }
}

TEST(WalFull, RoomIsMadeThoughAppendsAreRefused) {
  Machine m;
  m.files->set_quota(6 * (64 << 10));
  ASSERT_TRUE(m.create().ok());
  EXPECT_EQ(fill(&m, 1).code(), Code::kNoSpace);
  Index last = m.wal->last().index;
  std::vector<std::string> answers;
  Batch a;
  a.entries = {entry(1, last.value + 1, std::string(3000, 'x'))};
  m.wal->append(std::move(a),
                [&](const Status& s, const Appended&) { answers.push_back(plugin::code_name(s.code())); });
  m.wal->release(last);  // its record queues behind an append that does not fit
  m.executor.run_until_idle();
  ASSERT_EQ(answers.size(), 1u);
  EXPECT_TRUE(m.append({entry(1, m.wal->last().index.value + 1, std::string(3000, 'x'))}).ok());
}

TEST(WalFull, NothingStartsWithoutRoom) {
  Machine m;
  m.files->set_quota(64 << 10);
  EXPECT_EQ(m.create().code(), Code::kNoSpace);
  EXPECT_EQ(m.recover().code(), Code::kNotFound);
  m.files->set_quota(10 * (64 << 10));
  EXPECT_TRUE(m.create().ok());
}

TEST(WalFault, AFailedWriteOrSyncIsFinal) {
  for (FileOp op : {FileOp::kWrite, FileOp::kSync}) {
    for (bool inline_sync : {false, true}) {
      Machine m;
      ASSERT_TRUE(m.create().ok());
      m.wal->allow_inline(inline_sync);
      ASSERT_TRUE(m.append({entry(1, 1, "kept")}).ok());
      m.files->fail({op, ".wal", 1, false, Code::kIo});
      std::vector<std::string> answers;
      for (uint64_t i = 2; i <= 4; ++i) {
        Batch b;
        b.entries = {entry(1, i, "lost")};
        m.wal->append(std::move(b), [&answers, i](const Status& s, const Appended&) {
          answers.push_back(std::to_string(i) + plugin::code_name(s.code()));
        });
      }
      m.executor.run_until_idle();
      EXPECT_EQ(answers, (std::vector<std::string>{"2io", "3io", "4io"}));
      EXPECT_TRUE(m.wal->failed());
      EXPECT_EQ(m.wal->durable().index, Index(1));
      uint64_t operations = m.files->counters().total;
      EXPECT_EQ(m.append(vote(3)).code(), Code::kIo);
      m.wal->idle_mark();
      m.wal->release(Index(1));
      m.executor.run_until_idle();
      EXPECT_EQ(m.files->counters().total, operations) << "the file is never touched again";
      m.kill();
      m.files->power_cut(PowerCut::random(3));
      ASSERT_TRUE(m.recover().ok());
      EXPECT_EQ(m.recovered.entries.size(), 1u) << "fsync dropped the rest";
    }
  }
}

TEST(WalFault, AFailedRotationIsFinalToo) {
  for (FileOp op : {FileOp::kRename, FileOp::kSyncDir}) {
    Machine m;
    ASSERT_TRUE(m.create().ok());
    m.files->fail({op, "", 1, true, Code::kIo});
    Status s = fill(&m, 1);
    EXPECT_EQ(s.code(), Code::kIo) << s.text();
    EXPECT_TRUE(m.wal->failed());
    Position durable = m.wal->durable();
    m.kill();
    m.files->clear_faults();
    m.files->power_cut(PowerCut::keep_none());
    ASSERT_TRUE(m.recover().ok());
    EXPECT_EQ(m.recovered.last, durable);
  }
}

TEST(WalFault, NoDescriptorForASegmentIsNotTheEnd) {
  Machine m;
  ASSERT_TRUE(m.create().ok());
  m.files->fail({FileOp::kOpen, "spare-", 1, true, Code::kIo});
  // The spare at hand must still be opened to become a segment: so that no new one can be made is met first.
  EXPECT_EQ(fill(&m, 1).code(), Code::kNoSpace);
  EXPECT_FALSE(m.wal->failed());
  m.files->clear_faults();
  EXPECT_TRUE(m.append({entry(1, m.wal->last().index.value + 1, std::string(3000, 'x'))}).ok());
}

TEST(WalFault, AFailedRecycleIsTriedAgain) {
  Machine m;
  ASSERT_TRUE(m.create().ok());
  while (m.wal->stats().segments < 4)
    ASSERT_TRUE(m.append({entry(1, m.wal->last().index.value + 1, std::string(3000, 'x'))}).ok());
  m.files->fail({FileOp::kRename, ".wal", 1, false, Code::kIo});
  m.files->fail({FileOp::kRemove, ".wal", 1, false, Code::kIo});
  m.wal->release(m.wal->durable().index);
  m.executor.run_until_idle();
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(m.append(vote(5)).ok());
  EXPECT_EQ(m.wal->stats().segments, 1u);
  ASSERT_TRUE(m.recover().ok());
}

// Every open and every directory sync in turn is the first to find no descriptor, while segments are created,
// begun and recycled.
TEST(WalFault, AppendsWaitForAFileDescriptor) {
  for (FileOp op : {FileOp::kOpen, FileOp::kSyncDir}) {
    for (uint64_t nth = 1; nth <= 9; ++nth) {
      SCOPED_TRACE(std::string(test::file_op_name(op)) + " " + std::to_string(nth));
      Machine m;
      ASSERT_TRUE(m.create().ok());
      m.files->fail({op, "", nth, true, Code::kBusy});
      bool waited = false;
      for (uint64_t index = 1; index <= 200; ++index) {
        std::optional<Status> answer;
        Batch b;
        b.entries = {entry(1, index, std::string(3000, 'x'))};
        m.wal->append(std::move(b), [&](const Status& s, const Appended&) { answer = s; });
        m.executor.advance(1'000'000'000);
        if (!answer) {
          waited = true;
          m.files->clear_faults();
          m.executor.advance(1'000'000'000);
        }
        ASSERT_TRUE(answer && answer->ok()) << index;
        if (index > 1) m.wal->release(Index(index - 1));
      }
      EXPECT_TRUE(waited);
      m.executor.run_until_idle();
      EXPECT_LE(m.wal->stats().segments, 2u);
      m.kill();
      m.files->power_cut(PowerCut::random(nth));
      ASSERT_TRUE(m.recover().ok());
      EXPECT_EQ(m.recovered.last.index, Index(200));
    }
  }
}

TEST(WalFault, NoFileDescriptorAtRecoveryIsNotCorruption) {
  Machine m;
  ASSERT_TRUE(m.create().ok());
  m.files->fail({FileOp::kOpen, ".wal", 1, false, Code::kBusy});
  EXPECT_EQ(m.recover().code(), Code::kBusy);
  EXPECT_FALSE(m.recovered.corruption);
  EXPECT_TRUE(m.recover().ok());
}

// As on btrfs: the segment is preallocated, and a write into it fails halfway all the same.
TEST(WalFull, NoSpaceInsideASegmentRefusesTheAppendAndWritingResumes) {
  for (uint64_t seed = 0; seed < 40; ++seed) {
    SCOPED_TRACE(seed);
    Machine m(seed);
    ASSERT_TRUE(m.create().ok());
    m.wal->allow_inline(seed % 2 == 0);
    ASSERT_TRUE(m.append({entry(1, 1, "a"), entry(1, 2, "b")}).ok());
    m.files->fail({FileOp::kWrite, ".wal", 1, true, Code::kNoSpace});
    std::vector<std::string> answers;
    const auto note = [&](const Status& s, const Appended&) {
      answers.emplace_back(plugin::code_name(s.code()));
    };
    Batch overwrites = vote(5), follows;
    overwrites.entries = {entry(5, 2, std::string(9000, 'x'))};
    follows.entries = {entry(5, 3, "y")};
    m.wal->append(std::move(overwrites), note);
    m.wal->append(std::move(follows), note);
    m.executor.run_until_idle();
    EXPECT_EQ(answers, (std::vector<std::string>{"no_space", "no_space"}));
    m.wal->idle_mark();
    m.executor.run_until_idle();
    EXPECT_FALSE(m.wal->failed());
    EXPECT_EQ(m.wal->last(), (Position{Index(2), Term(1)}));

    m.files->clear_faults();
    std::vector<std::string> expected = {"1:1:a", "1:2:b"};
    if (seed % 4 != 0) {
      // Into the next segment, whose header must agree with this one's batches.
      for (uint64_t index = 3; index < (seed % 4 == 1 ? 4 : 40); ++index) {
        const raft::Entry e = entry(1, index, std::string(3000, 'z'));
        ASSERT_TRUE(m.append({e}).ok());
        expected.push_back(text(e));
      }
    }
    m.kill();
    m.files->power_cut(PowerCut::random(seed));
    ASSERT_TRUE(m.recover().ok());
    EXPECT_EQ(m.texts(), expected);
    EXPECT_EQ(m.recovered.hard_state.term, Term(0));
  }
}

TEST(WalFull, NoSpaceInASyncIsStillFinal) {
  Machine m;
  ASSERT_TRUE(m.create().ok());
  m.files->fail({FileOp::kSync, ".wal", 1, false, Code::kNoSpace});
  EXPECT_EQ(m.append({entry(1, 1, "a")}).code(), Code::kIo);
  EXPECT_TRUE(m.wal->failed());
}

TEST(WalFull, ALargerSegmentThatDoesNotFitGivesItsSpaceBack) {
  Machine m;
  m.files->set_quota(6 * (64 << 10));
  ASSERT_TRUE(m.create().ok());
  const raft::Entry large = entry(1, 1, std::string(300'000, 'x'));
  EXPECT_EQ(m.append({large}).code(), Code::kNoSpace);
  EXPECT_LE(m.files->used(), 3u * (64 << 10));
  m.files->set_quota(20 * (64 << 10));
  EXPECT_TRUE(m.append({large}).ok());
}

// Appends and releases entries until `segments` more segments have been begun.
void append_and_release(Machine* m, uint64_t segments) {
  for (const uint64_t end = m->wal->stats().rotations + segments; m->wal->stats().rotations < end;) {
    ASSERT_TRUE(m->append({entry(1, m->wal->last().index.value + 1, std::string(3000, 'x'))}).ok());
    m->wal->release(m->wal->durable().index);
  }
  m->executor.run_until_idle();
}

TEST(WalFault, SegmentsAreReleasedAgainAfterAFailedDirectorySync) {
  for (const Code code : {Code::kIo, Code::kNoSpace}) {
    for (const bool retains : {false, true}) {
      Machine m;
      ASSERT_TRUE(m.create().ok());
      if (retains) m.wal->retain(Index(0), 128 << 10);
      while (m.wal->stats().segments < 3)
        ASSERT_TRUE(m.append({entry(1, m.wal->last().index.value + 1, std::string(3000, 'x'))}).ok());
      m.files->fail({FileOp::kSyncDir, "", 1, false, code});
      m.wal->release(m.wal->durable().index);
      m.executor.run_until_idle();
      ASSERT_EQ(m.wal->stats().segments, 3u) << "the release has met the fault";
      append_and_release(&m, 8);
      EXPECT_LE(m.wal->stats().segments, 2u);
      EXPECT_LE(m.files->used("/wal/"), m.wal->stats().bytes_on_disk) << "no file is forgotten";
      const Position durable = m.wal->durable();
      m.kill();
      m.files->power_cut(PowerCut::keep_none());
      ASSERT_TRUE(m.recover().ok());
      EXPECT_EQ(m.recovered.last, durable);
    }
  }
}

TEST(WalFault, AReleaseThatEndsAfterAFailedSyncWritesNothing) {
  Machine m;
  ASSERT_TRUE(m.create().ok());
  Index in_second_segment;
  while (m.wal->stats().segments < 4) {
    ASSERT_TRUE(m.append({entry(1, m.wal->last().index.value + 1, std::string(3000, 'x'))}).ok());
    if (m.wal->stats().segments == 2 && in_second_segment == Index(0))
      in_second_segment = m.wal->last().index;
  }
  const Position durable = m.wal->durable();
  m.executor.hold(Lane::kBulk);
  m.wal->release(in_second_segment);
  m.executor.run_until_idle();
  m.wal->release(durable.index);  // needs another record, once the first segment is gone
  m.files->fail({FileOp::kSync, ".wal", 1, false, Code::kIo});
  ASSERT_EQ(m.append({entry(1, durable.index.value + 1, "lost")}).code(), Code::kIo);
  m.executor.resume(Lane::kBulk);
  m.executor.run_until_idle();
  EXPECT_EQ(m.wal->stats().segments, 3u);
  EXPECT_EQ(m.wal->durable(), durable);
}

TEST(WalFault, ASegmentIsRemovedIfAFullDiskRefusesToRenameIt) {
  Machine m;
  ASSERT_TRUE(m.create().ok());
  while (m.wal->stats().segments < 4)
    ASSERT_TRUE(m.append({entry(1, m.wal->last().index.value + 1, std::string(3000, 'x'))}).ok());
  m.files->fail({FileOp::kRename, "", 1, true, Code::kNoSpace});
  m.wal->release(m.wal->durable().index);
  m.executor.run_until_idle();
  EXPECT_EQ(m.wal->stats().segments, 1u);
  EXPECT_FALSE(m.wal->failed());
}

TEST(WalFault, AReleaseThatKeepsFailingIsLoggedEveryTenSeconds) {
  const auto log = plugin::make<test::LogLines>();
  Machine m;
  m.runtime.log = log.get();
  ASSERT_TRUE(m.create().ok());
  while (m.wal->stats().segments < 3)
    ASSERT_TRUE(m.append({entry(1, m.wal->last().index.value + 1, std::string(3000, 'x'))}).ok());
  for (const FileOp op : {FileOp::kRename, FileOp::kRemove}) m.files->fail({op, "", 1, true, Code::kIo});
  m.wal->release(m.wal->durable().index);
  for (int second = 0; second < 25; ++second) {
    ASSERT_TRUE(m.append(vote(2)).ok());
    m.executor.advance(1'000'000'000);
  }
  EXPECT_EQ(log->lines().size(), 3u);
}

}  // namespace
}  // namespace quorate::wal
