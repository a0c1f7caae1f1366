// Index records in real engines: power cuts while they are converted, and snapshots between members that
// differ.
#include <gtest/gtest.h>

#include "snapshot/receiver.h"
#include "snapshot/source.h"
#include "support/snapshot/rig.h"

namespace quorate::snapshot {
namespace {

using mvcc::IndexRecords;
using test::ManualExecutor;
using test::MemberRig;
using test::PowerCut;

void close(ManualExecutor& executor, MemberRig& member) {
  executor.run_until_idle();
  executor.kill();
  if (member.store) (void)member.store->close();
  member.store.reset();
}

mvcc::Store::Frozen freeze(ManualExecutor& executor, mvcc::Store& store) {
  std::optional<mvcc::Store::Frozen> out;
  store.freeze([&](const plugin::Status&, mvcc::Store::Frozen frozen) { out = std::move(frozen); });
  while (!out) executor.advance(1'000'000);
  return std::move(*out);
}

bool has_logged(MemberRig& member, const std::string& text) {
  const std::vector<std::string> lines = member.log->lines();
  return std::any_of(lines.begin(), lines.end(),
                     [&](const std::string& line) { return line.find(text) != std::string::npos; });
}

class IndexRecordsOf : public testing::TestWithParam<std::string> {};

// Each start changes the option, and the power fails at a later change of the disk than the time before.
TEST_P(IndexRecordsOf, APowerCutDuringTheConversionLosesNothing) {
  ManualExecutor executor;
  const uint64_t seed = test::seed();
  MemberRig member(&executor, GetParam(), seed);
  member.create();
  member.write(300);
  member.store->apply(Index(++member.index), Term(9), [](mvcc::Apply& apply) {
    for (int i = 0; i < 17'000; ++i) apply.put("more than one step " + std::to_string(i), "v", 0);
  });
  const uint32_t hash = member.hash_kv(*member.store).hash;
  const uint64_t keys = member.store->keys();
  close(executor, member);
  uint64_t cuts = 0;
  for (uint64_t step = 1, whole = 0; whole < 2; step += 1 + step / 6) {
    SCOPED_TRACE("step " + std::to_string(step));
    member.options.index_records = !member.options.index_records.value_or(false);
    member.files->fail_power_at(step);
    (void)member.open(member.current);
    ++(member.files->power_failed() ? cuts : whole);
    member.files->power_cut(PowerCut::random(step * 7919 + seed, true));
    close(executor, member);

    const plugin::Status status = member.open(member.current);
    ASSERT_TRUE(status.ok()) << status.text();
    ASSERT_EQ(member.store->keys(), keys);
    ASSERT_EQ(member.hash_kv(*member.store).hash, hash);
    ASSERT_EQ(freeze(executor, *member.store).state.index_records,
              *member.options.index_records ? IndexRecords::kComplete : IndexRecords::kNone);
    close(executor, member);
  }
  EXPECT_GT(cuts, 5u);
  EXPECT_FALSE(has_logged(member, "the index records are damaged"));
}

TEST_P(IndexRecordsOf, ASnapshotIsTheSameWithThemAndTheReceiverMakesItsOwn) {
  ManualExecutor executor;
  MemberRig with(&executor, GetParam(), 1), without(&executor, GetParam(), 1),
      follower(&executor, GetParam(), 2);
  with.options.index_records = follower.options.index_records = true;
  std::vector<std::unique_ptr<Source>> sources;
  for (MemberRig* member : {&with, &without}) {
    member->create();
    member->write(1000);
    executor.advance(10'000'000'000);
    mvcc::Store::Frozen frozen = freeze(executor, *member->store);
    frozen.state.batch = 0;
    sources.push_back(std::make_unique<Source>(7, std::move(frozen), test::three_members(), 4096));
  }
  ASSERT_TRUE(follower.directory.new_engine_directory(GetParam(), &follower.current).ok());
  std::unique_ptr<Receiver> receiver;
  ASSERT_TRUE(Receiver::open({follower.files.get(),
                              follower.engine.get(),
                              {},
                              false,
                              follower.directory.path(follower.current),
                              true},
                             &receiver)
                  .ok());
  for (uint64_t number = 0; !receiver->loader().complete(); ++number) {
    plugin::Buffer chunk, other;
    ASSERT_TRUE(sources[0]->read(number, &chunk).ok() && sources[1]->read(number, &other).ok());
    ASSERT_EQ(as_text(chunk.view()), as_text(other.view())) << number;
    ASSERT_TRUE(receiver->add(chunk.view()).ok());
  }
  ASSERT_TRUE(receiver->close().ok());
  ASSERT_TRUE(follower.open(follower.current).ok());
  EXPECT_FALSE(has_logged(follower, "index records")) << "the start had nothing to convert";
  EXPECT_EQ(follower.contents(*follower.store), with.contents(*with.store));
  sources.clear();
  for (MemberRig* member : {&with, &without, &follower}) close(executor, *member);
}

INSTANTIATE_TEST_SUITE_P(Engine, IndexRecordsOf, testing::Values("rocksdb", "leveldb"),
                         [](const auto& test) { return test.param; });

}  // namespace
}  // namespace quorate::snapshot
