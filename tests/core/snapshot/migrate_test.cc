// A stopped node's data moves to another engine, and whatever happens meanwhile none of it is lost.
#include "quorate/migrate.h"

#include <gtest/gtest.h>

#include "support/offline_rig.h"
#include "support/raft_messages.h"

namespace quorate {
namespace {

using namespace test;
using plugin::Code;
using plugin::Status;

// `migrate` as the host runs it, on the disk of a node that has stopped.
Status migrate_on(FaultFiles* files, const NodeOptions& options, const std::string& to,
                  Migrated* out = nullptr) {
  Migrated migrated;
  return migrate(OfflineRig(files).environment, options, to, out == nullptr ? &migrated : out);
}

// Writes `count` keys from `first` on, some of them over each other, with a lease now and then.
void fill(NodeRig& node, int first, int count) {
  for (int i = first; i < first + count; ++i) {
    node.put("key" + std::to_string(i % 40), "value" + std::to_string(i));
    if (i % 10 == 0)
      node.call("/etcdserverpb.Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = 600, .ID = 1000 + i});
  }
}
void expect_filled(NodeRig& node, int count, const std::string& when) {
  for (int key = 0; key < 40; ++key) {
    int last = key;
    while (last + 40 < count) last += 40;
    ASSERT_EQ(node.get("key" + std::to_string(key)), "value" + std::to_string(last)) << when;
  }
  auto leases = node.call("/etcdserverpb.Lease/LeaseLeases", api::LeaseLeasesRequest{});
  EXPECT_EQ(node.reply<api::LeaseLeasesResponse>(*leases).leases.size(), static_cast<size_t>(count + 9) / 10)
      << when;
}

// Lets the engine catch up, and the log drop what it does not need any more: from then on only the engine has
// it.
void cut_log(NodeRig& node) {
  for (int i = 0; i < 40; ++i) node.put("ballast", std::string(8000, 'b'));
  node.executor.advance(10'000'000'000);
  for (int i = 0; i < 10; ++i) node.put("ballast", std::string(8000, 'b'));
  node.executor.advance(10'000'000'000);
  ASSERT_FALSE(node.files->exists("/data/member/wal/0000000000000001.wal"));
}
void use_small_segments(NodeRig& node) {
  node.options.max_request_bytes = 16 << 10;
  node.options.wal_segment_bytes = 64 << 10;
}

class Migrate : public ::testing::TestWithParam<std::pair<const char*, const char*>> {};

TEST_P(Migrate, BringsEverythingAndBack) {
  const auto [from, to] = GetParam();
  NodeRig a(from, 1);
  use_small_segments(a);
  ASSERT_TRUE(a.start().ok());
  fill(a, 0, 100);
  if (from != std::string("memory")) cut_log(a);
  EXPECT_EQ(migrate_on(a.files.get(), a.options, to).code(), Code::kBusy) << "it runs";
  ASSERT_TRUE(a.stop().ok());

  NodeRig b(to, 2);
  b.files = a.files;
  const Status refused = b.start();
  ASSERT_EQ(refused.code(), Code::kIncompatible);
  EXPECT_NE(
      std::string(refused.text())
          .find("`quorate migrate --to " + std::string(to) + " --data-dir " + a.options.data_directory + "`"),
      std::string::npos)
      << refused.text();

  Migrated migrated;
  Status status = migrate_on(a.files.get(), a.options, to, &migrated);
  ASSERT_TRUE(status.ok()) << status.text();
  EXPECT_EQ(migrated.from, from);
  EXPECT_FALSE(migrated.was_there);
  EXPECT_EQ(migrated.keys, from == std::string("memory") ? 0u : 41u);
  EXPECT_EQ(migrated.log_entries == 0, from != std::string("memory"));
  EXPECT_TRUE(migrate_on(a.files.get(), a.options, to, &migrated).ok());
  EXPECT_TRUE(migrated.was_there);
  a.files->power_cut(PowerCut::keep_none());
  status = b.start();
  ASSERT_TRUE(status.ok()) << status.text();
  expect_filled(b, 100, "there");
  fill(b, 100, 60);
  ASSERT_TRUE(b.stop().ok());

  ASSERT_TRUE(migrate_on(a.files.get(), a.options, from).ok());
  status = a.start();
  ASSERT_TRUE(status.ok()) << status.text();
  expect_filled(a, 160, "back");
  ASSERT_TRUE(a.stop().ok());
}

INSTANTIATE_TEST_SUITE_P(Pairs, Migrate,
                         ::testing::Values(std::pair("rocksdb", "leveldb"), std::pair("leveldb", "memory"),
                                           std::pair("memory", "rocksdb")),
                         [](const auto& info) {
                           return std::string(info.param.first) + "_to_" + info.param.second;
                         });

class MigrateCrash : public ::testing::TestWithParam<std::pair<const char*, const char*>> {};

// The power fails at every single change of the disk in turn. Whatever is left, one of the two engines is in
// force and has everything, and a second try brings the migration to its end.
TEST_P(MigrateCrash, APowerCutAtEveryStepLosesNothing) {
  const auto [from, to] = GetParam();
  const uint64_t seed = test::seed();
  NodeRig node(from, 3);
  use_small_segments(node);
  ASSERT_TRUE(node.start().ok());
  fill(node, 0, 60);
  cut_log(node);
  fill(node, 60, 20);
  node.power_cut(
      PowerCut::keep_all());  // the log knows more than the engine, and the engine more than the log
  const uint64_t stride = to == std::string("rocksdb") ? 5 : 1;  // which takes its time
  uint64_t switched = 0, stayed = 0;
  for (uint64_t step = 1;; step += stride) {
    auto files = node.files->clone();
    files->fail_power_at(step);
    const Status status = migrate_on(files.get(), node.options, to);
    const bool to_the_end = !files->power_failed();
    if (to_the_end) {
      EXPECT_TRUE(status.ok()) << status.text();
    }
    files->power_cut(PowerCut::random(step * 7919 + seed, true));
    const std::string when = "power cut at step " + std::to_string(step);
    const bool again = step % 2 == 0;
    if (again) {
      const Status second = migrate_on(files.get(), node.options, to);
      ASSERT_TRUE(second.ok()) << when << ": " << second.text();
    }
    NodeRig after(to, step);
    after.files = files;
    Status started = after.start();
    if (started.ok()) {
      ++switched;
      expect_filled(after, 80, when);
      EXPECT_TRUE(after.stop().ok());
    } else {
      ASSERT_EQ(started.code(), Code::kIncompatible) << when << ": " << started.text();
      ASSERT_FALSE(again) << when;
      ++stayed;
      NodeRig old(from, step);
      old.files = files;
      started = old.start();
      ASSERT_TRUE(started.ok()) << when << ": " << started.text();
      expect_filled(old, 80, when);
      EXPECT_TRUE(old.stop().ok());
    }
    if (to_the_end) break;
  }
  EXPECT_GT(stayed, 10u);
  EXPECT_GT(switched, 10u);
}

INSTANTIATE_TEST_SUITE_P(Pairs, MigrateCrash,
                         ::testing::Values(std::pair("leveldb", "memory"), std::pair("leveldb", "rocksdb"),
                                           std::pair("rocksdb", "leveldb")),
                         [](const auto& info) {
                           return std::string(info.param.first) + "_to_" + info.param.second;
                         });

TEST(MigrateErrors, AreForPeople) {
  NodeRig node("leveldb", 4);
  const Status none = migrate_on(node.files.get(), node.options, "memory");
  EXPECT_EQ(none.code(), Code::kNotFound);
  EXPECT_EQ(std::string(none.text()), "there is no member's data in " + node.options.data_directory);
  EXPECT_FALSE(node.files->exists(node.options.data_directory + "/member")) << "nothing was made";
  ASSERT_TRUE(node.start().ok());
  fill(node, 0, 20);
  ASSERT_TRUE(node.stop().ok());
  node.files->set_quota(node.files->used() + 8192);
  const Status full = migrate_on(node.files.get(), node.options, "rocksdb");
  EXPECT_EQ(full.code(), Code::kNoSpace) << full.text();
  node.files->set_quota(UINT64_MAX);
  ASSERT_TRUE(node.start().ok());
  EXPECT_EQ(node.get("key3"), "value3");
  ASSERT_TRUE(node.stop().ok());
}

}  // namespace
}  // namespace quorate
