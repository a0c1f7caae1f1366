// LevelDB's views, and deletions that lie in another table than their values (ADR 47).
#include <leveldb/db.h>

#include "plugins/conformance/engine.h"

namespace quorate::check {
namespace {

class LevelDbViews : public testing::Test {
 protected:
  static constexpr int kCount = 150'000;
  static std::string key_at(int i) { return std::to_string(1'000'000 + i); }
  // Tables end at arbitrary entries only if the sizes vary.
  static std::string value_at(int i) { return std::string(std::hash<std::string>()(key_at(i)) % 24, 'v'); }

  void write_all(Subject& subject, plugin::WriteKind kind) {
    for (int first = 0; first < kCount; first += 5000) {
      Batch batch = {{plugin::WriteKind::kPut, kMeta, "state", ""}};
      for (int i = first; i < first + 5000; ++i) batch.push_back({kind, kRecords, key_at(i), value_at(i)});
      subject.must_write(batch, ++mark_);
    }
  }
  // As releases up to 0.7.0 did beside a backup.
  static void write_split_tables(const std::string& directory) {
    leveldb::Options options;
    options.create_if_missing = true;
    options.max_file_size = 1 << 20;
    options.compression = leveldb::kNoCompression;
    leveldb::DB* opened = nullptr;
    ASSERT_TRUE(leveldb::DB::Open(options, directory, &opened).ok());
    const std::unique_ptr<leveldb::DB> db(opened);
    for (int i = 0; i < kCount; ++i) ASSERT_TRUE(db->Put({}, '\0' + key_at(i), value_at(i)).ok());
    const leveldb::Snapshot* snapshot = db->GetSnapshot();
    for (int i = 0; i < kCount; ++i) ASSERT_TRUE(db->Delete({}, '\0' + key_at(i)).ok());
    db->CompactRange(nullptr, nullptr);
    db->ReleaseSnapshot(snapshot);
  }
  static void expect_empty_after_compaction(Subject& subject) {
    require_ok(subject.store()->compact(kRecords, {}, {}), "compact()");
    Model found;
    require_ok(read_all(subject.view().get(), &found), "scan()");
    EXPECT_EQ(found.keyspace(kRecords).size(), 0u);
    EXPECT_LT(subject.store()->approximate_size(), 128u << 10);
  }

  Engine engine_{"storage-leveldb", {{"memtable", "32MiB"}, {"file_size", "1MiB"}}};
  plugin::Mark mark_ = 0;
};

TEST_F(LevelDbViews, WhatIsDeletedBesideAViewStaysDeleted) {
  Subject subject(engine_.target);
  subject.must_open();
  write_all(subject, plugin::WriteKind::kPut);
  subject.must_sync(mark_);
  auto view = subject.view();
  write_all(subject, plugin::WriteKind::kDelete);
  // Merges the two tables once, as an automatic compaction would.
  require_ok(subject.store()->compact(kMeta, {}, {}), "compact()");
  Answers answers;
  EXPECT_TRUE(view->get(kRecords, as_bytes(key_at(7)), &answers).ok());
  view.reset();
  expect_empty_after_compaction(subject);
}

TEST_F(LevelDbViews, SplitTablesOfAnEarlierReleaseAreRepaired) {
  Subject subject(engine_.target, new_real_disk(engine_.target));
  write_split_tables(subject.disk().directory);
  const Listing before = list_files(subject.disk(), true);
  require_ok(subject.open(kKeyspaces, /*read_only=*/true), "open()");
  subject.must_close();
  require_unchanged(before, list_files(subject.disk(), true), "a read-only store");
  subject.must_open();
  subject.must_close();  // flushes nothing, so the repair must be durable already
  subject.must_open();
  expect_empty_after_compaction(subject);
}

TEST_F(LevelDbViews, OtherTablesAreLeftAlone) {
  Subject subject(engine_.target);
  subject.must_open();
  // One table in each of three levels, all of the same deleted key.
  for (int i = 0; i < 3; ++i) {
    subject.must_write({{plugin::WriteKind::kDelete, kRecords, "key", ""}}, ++mark_);
    subject.must_sync(mark_);
  }
  subject.must_close();
  subject.disk().files->fail({.op = test::FileOp::kWrite, .path_part = ".ldb"});
  EXPECT_TRUE(subject.open().ok());
}

TEST_F(LevelDbViews, AReadErrorEndsOnlyAViewThatAWriteHasPassed) {
  Subject subject(engine_.target);
  subject.must_open();
  subject.must_write({{plugin::WriteKind::kPut, kRecords, "key", "old"}}, 1);
  subject.must_sync(1);
  const auto view = subject.view();
  const auto scan_after_error = [&] {
    Answers answers;
    subject.disk().files->fail({.op = test::FileOp::kRead, .path_part = ".ldb"});
    EXPECT_EQ(view->scan({.fill_cache = 0}, &answers).code(), plugin::Code::kIo);
    return view->scan({.fill_cache = 0}, &answers).code();
  };
  EXPECT_EQ(scan_after_error(), plugin::Code::kOk);
  subject.must_write({{plugin::WriteKind::kPut, kRecords, "key", "new"}}, 2);
  EXPECT_EQ(scan_after_error(), plugin::Code::kViewExpired);
}

}  // namespace
}  // namespace quorate::check
