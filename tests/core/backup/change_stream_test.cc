// The change stream and its replay, in this process.
#include "backup/change_stream.h"

#include <gtest/gtest.h>

#include "backup/replay.h"
#include "tools/check/storage/fault_files.h"

namespace quorate::backup {
namespace {

Event put(const std::string& key, int64_t created, int64_t version = 1, int64_t lease = 0) {
  return {false, key, "v" + std::to_string(version), created, version, lease};
}
Event del(const std::string& key) { return {true, key}; }

// Revisions 2 to 5. The keys `a` and `c` remain.
ChangeBatch history() {
  ChangeAssembler assembler({.revision = 1});
  const std::pair<int64_t, Event> events[] = {
      {2, put("a", 2)}, {3, put("a", 2, 2)}, {3, put("b", 3)}, {4, del("b")}, {5, put("c", 5, 1, -7)}};
  for (const auto& [revision, event] : events)
    EXPECT_TRUE(assembler.add(revision, event, revision * 10).ok());
  EXPECT_TRUE(assembler.end_response().ok());
  return assembler.take();
}

TEST(ChangeStream, KeepsWholeRevisionsAndCountsKeys) {
  const ChangeBatch batch = history();
  ASSERT_EQ(batch.revisions.size(), 4u);
  EXPECT_EQ(batch.revisions[1], (ChangedRevision{3, 30, {put("a", 2, 2), put("b", 3)}}));
  EXPECT_EQ(batch.end.revision, 5);
  EXPECT_EQ(batch.end.keys, 2);

  ChangeAssembler assembler(batch.end);
  ASSERT_TRUE(assembler.add(6, del("a"), 0).ok());
  EXPECT_EQ(assembler.take(), ChangeBatch{.end = batch.end}) << "a fragment may follow";
  assembler.begin_watch(6);
  ASSERT_TRUE(assembler.add(6, del("c"), 0).ok());
  ASSERT_TRUE(assembler.end_response().ok());
  EXPECT_EQ(assembler.take().revisions.at(0).events, std::vector{del("c")});
}

TEST(ChangeStream, RefusesAGap) {
  ChangeAssembler assembler(history().end);
  EXPECT_STREQ(assembler.add(7, del("a"), 0).text(), "the source sent revision 7 in place of 6");
}

TEST(ChangeStream, ComparesTheLastRevisionsThatAreNotCompacted) {
  ChangeAssembler first({.revision = 1});
  EXPECT_EQ(first.watch_start(0), 2);
  for (int64_t revision = 2; revision <= 1000; ++revision)
    ASSERT_TRUE(first.add(revision, put("a", 2, revision), 0).ok());
  ASSERT_TRUE(first.end_response().ok());
  EXPECT_EQ(first.watch_start(0), 745);
  EXPECT_EQ(first.watch_start(1000), 1001);
  for (const int64_t different : {0, 901, 1000}) {
    ChangeAssembler again(first.position(), first.digests());
    again.begin_watch(again.watch_start(900));
    EXPECT_TRUE(again.is_comparing());
    bool is_same = true;
    for (int64_t revision = 901; is_same && revision <= 1001; ++revision)
      is_same = again.add(revision, put(revision == different ? "b" : "a", 2, revision), 0).ok();
    EXPECT_EQ(is_same, different == 0);
    EXPECT_TRUE(again.take().revisions.empty());
  }
}

TEST(ChangeStream, EveryFieldSurvivesEncoding) {
  ChangeBatch batch = history(), decoded;
  batch.time_ns = 99;
  batch.revisions[0].after_ns = 5;
  batch.compacted = 3;
  batch.granted = {{-7, 30}};
  batch.members = {{~uint64_t{0}, "a\"", {"http://a:1"}, {"http://a:2"}}, {2, "", {"http://b:1"}, {}, true}};
  batch.ended = {4, 5};
  batch.all_leases.emplace();
  batch.auth = StateRecords{{"auth/revision", "4"}};
  ASSERT_TRUE(decode(encode(batch), &decoded).ok());
  EXPECT_EQ(decoded, batch);

  batch.auth = StateRecords{{"alarm/1/1", "1"}};
  EXPECT_EQ(decode(encode(batch), &decoded).code(), plugin::Code::kCorruption);
  batch = history();
  batch.revisions.erase(batch.revisions.begin() + 1);
  EXPECT_EQ(decode(encode(batch), &decoded).code(), plugin::Code::kCorruption);
  EXPECT_EQ(decode("\x08\x02", &decoded).code(), plugin::Code::kIncompatible);
}

class ChangeReplay : public testing::Test {
 protected:
  ChangeReplay() {
    std::string body;
    BoltWriter writer(&body);
    writer.end_bucket(kKeyBucket);
    StateWriter(&writer).finish({}, {});
    const std::string header = BoltWriter::header(writer.finish());
    files_->put("/base", as_bytes(header + body));
    EXPECT_TRUE(base_.open(*files_, "/base").ok());
    EXPECT_TRUE(replay_.emplace(base_).scan_base().ok());
  }

  // The revisions of the result's records.
  std::vector<int64_t> write(const ChangeBatch& batch) {
    std::string file, header;
    EXPECT_TRUE(
        replay_->write_base([&](std::string_view bytes) { return file += bytes, plugin::Status(); }).ok());
    EXPECT_TRUE(replay_->write(batch).ok());
    EXPECT_TRUE(replay_->finish(&header).ok());
    files_->put("/result", as_bytes(file.replace(0, header.size(), header)));
    EXPECT_TRUE(result_.open(*files_, "/result").ok());
    EXPECT_TRUE(read_state_records(result_.bolt(), &records_).ok());
    std::vector<int64_t> revisions;
    const auto note = [&](std::string_view key, std::string_view) {
      revisions.push_back(key[7]);
      return plugin::Status();
    };
    EXPECT_TRUE(result_.bolt().for_each(kKeyBucket, note).ok());
    return revisions;
  }

  const plugin::Ref<test::FaultFiles> files_ = plugin::make<test::FaultFiles>();
  Database base_, result_;
  StateRecords records_;
  std::optional<Replay> replay_;
};

TEST_F(ChangeReplay, StopsAtTheRevisionThatWasAskedFor) {
  ASSERT_TRUE(replay_->scan(history(), 3, false).ok());
  EXPECT_EQ(write(history()), (std::vector<int64_t>{2, 3, 3}));
  EXPECT_EQ(result_.summary().revision, 3);
}

TEST_F(ChangeReplay, ACompactionRemovesReplacedAndDeletedRecords) {
  ChangeBatch batch = history();
  batch.compacted = 4;
  batch.granted = {{-7, 30}};
  ASSERT_TRUE(replay_->scan(batch, 5, true).ok());
  EXPECT_EQ(write(batch), (std::vector<int64_t>{3, 5}));
  EXPECT_EQ(result_.summary().compacted, 4);
}

TEST_F(ChangeReplay, ALeaseExistsForAsLongAsItHasKeys) {
  ChangeBatch batch = history();
  batch.granted = {{-7, 30}, {8, 40}, {9, 50}};
  ASSERT_TRUE(replay_->scan(batch, 5, true).ok());
  ASSERT_TRUE(replay_->scan({.end = batch.end, .ended = {-7, 8}}, 5, true).ok());
  write(batch);
  EXPECT_EQ(records_, (StateRecords{{lease_record_name(-7), "30"}, {lease_record_name(9), "50"}}));
}

TEST_F(ChangeReplay, RefusesChangesOfAnotherHistory) {
  std::vector<ChangeBatch> batches(4, history());
  batches[0].revisions[1].events[0].version = 3;
  batches[1].revisions[2].events[0].key = "missing";
  batches[2].revisions.erase(batches[2].revisions.begin());
  batches[3].end.keys = 1;
  for (const ChangeBatch& batch : batches) {
    ASSERT_TRUE(replay_.emplace(base_).scan_base().ok());
    EXPECT_EQ(replay_->scan(batch, 5, true).code(), plugin::Code::kCorruption);
  }
}

}  // namespace
}  // namespace quorate::backup
