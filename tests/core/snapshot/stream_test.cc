// The stream itself: out of one engine, into another, and what becomes of one that is not what was sent.
#include <gtest/gtest.h>

#include <unistd.h>

#include <cstring>

#include "base/crc32c.h"
#include "quorate/plugin/abi.h"
#include "snapshot/loader.h"
#include "snapshot/receiver.h"
#include "snapshot/source.h"
#include "support/process.h"

#include "support/snapshot/rig.h"

namespace quorate::snapshot {
namespace {

using namespace test;
using plugin::Code;
using plugin::Status;

struct Frozen {
  mvcc::Store::Frozen frozen;
  Status status;
  bool ended = false;
};

std::shared_ptr<Frozen> freeze(ManualExecutor& executor, mvcc::Store& store) {
  auto out = std::make_shared<Frozen>();
  bool frozen = false;
  store.freeze([out, &frozen](const Status& status, mvcc::Store::Frozen f) {
    out->status = status;
    out->frozen = std::move(f);
    frozen = true;
  });
  while (!frozen) executor.step();
  return out;
}

class Stream : public ::testing::TestWithParam<std::tuple<std::string, std::string>> {};

TEST_P(Stream, BringsEverythingAndNothingThatCameLater) {
  const auto& [from, to] = GetParam();
  ManualExecutor executor;
  const uint64_t seed = test::seed();
  MemberRig leader(&executor, from, seed), follower(&executor, to, seed + 1);
  leader.create();
  leader.write(1500, 300);
  leader.write(20, 20'000);  // longer than a chunk
  const std::string contents = leader.contents(*leader.store);
  const uint64_t state_hash = leader.store->state_hash();
  const uint32_t hash = leader.hash_kv(*leader.store).hash;
  const uint64_t keys = leader.store->keys();
  const int64_t revision = leader.store->revision();
  auto frozen = freeze(executor, *leader.store);
  ASSERT_TRUE(frozen->status.ok()) << frozen->status.text();
  EXPECT_EQ(frozen->frozen.state.applied, Index(leader.index));

  Source source(7, std::move(frozen->frozen), three_members(), 4096);
  std::string name;
  ASSERT_TRUE(follower.directory.new_engine_directory(to, &name).ok());
  std::unique_ptr<Receiver> receiver;
  Status status = Receiver::open({.files = follower.files.get(),
                                  .engine = follower.engine.get(),
                                  .is_volatile = follower.is_volatile,
                                  .directory = follower.directory.path(name)},
                                 &receiver);
  ASSERT_TRUE(status.ok()) << status.text();
  uint64_t chunks = 0;
  for (; !receiver->loader().complete(); ++chunks) {
    // The leader goes on, and compacts what the view still shows.
    leader.write(3);
    executor.advance(5'000'000);
    plugin::Buffer chunk, again;
    status = source.read(chunks, &chunk);
    ASSERT_TRUE(status.ok()) << chunks << ": " << status.text();
    ASSERT_LE(chunk.size(), 4096u);
    ASSERT_TRUE(source.read(chunks, &again).ok());
    ASSERT_EQ(std::string_view(chunk.chars(), chunk.size()), std::string_view(again.chars(), again.size()));
    status = receiver->add(chunk.view());
    ASSERT_TRUE(status.ok()) << chunks << ": " << status.text();
  }
  EXPECT_GT(chunks, 40u);
  EXPECT_EQ(receiver->loader().head().members, three_members());
  plugin::Buffer none;
  EXPECT_EQ(source.read(chunks, &none).code(), Code::kNotFound) << "behind the end";
  ASSERT_TRUE(receiver->close().ok());
  // What was synced is all there is.
  follower.files->power_cut(PowerCut::keep_none());

  if (follower.is_volatile)
    follower.options.load = load_kept(follower.files.get(), follower.directory.path(name), true);
  mvcc::Recovered recovered;
  status = follower.open(name, &recovered);
  ASSERT_TRUE(status.ok()) << status.text();
  EXPECT_EQ(recovered.applied, receiver->loader().head().state.applied);
  EXPECT_EQ(recovered.revision, revision);
  EXPECT_EQ(recovered.keys, keys);
  EXPECT_EQ(follower.store->state_hash(), state_hash);
  EXPECT_EQ(follower.contents(*follower.store), contents);
  EXPECT_EQ(follower.hash_kv(*follower.store).hash, hash);

  // It is a store like any other: the same entries bring it to the same state.
  for (MemberRig* rig : {&leader, &follower}) {
    if (rig == &leader) continue;
    rig->index = recovered.applied.value;
    rig->write(50);
    executor.advance(10'000'000'000);
    EXPECT_EQ(rig->store->engine_state(), mvcc::EngineState::kHealthy);
  }
  executor.kill();
}

INSTANTIATE_TEST_SUITE_P(Engines, Stream,
                         ::testing::Combine(::testing::ValuesIn(kEngines), ::testing::ValuesIn(kEngines)),
                         [](const auto& info) {
                           return std::get<0>(info.param) + "_to_" + std::get<1>(info.param);
                         });

// ---- What is not what was sent
// --------------------------------------------------------------------------------------

// A small snapshot's chunks.
std::vector<std::string> make_stream(uint64_t stream, uint64_t seed, uint64_t entries = 200) {
  ManualExecutor executor;
  MemberRig rig(&executor, "memory", seed);
  rig.create();
  rig.write(entries);
  auto frozen = freeze(executor, *rig.store);
  executor.advance(1'000'000'000);
  Source source(stream, std::move(frozen->frozen), three_members(), 2048);
  std::vector<std::string> out;
  Loader loader(nullptr);
  while (!loader.complete()) {
    plugin::Buffer chunk;
    EXPECT_TRUE(source.read(out.size(), &chunk).ok());
    EXPECT_TRUE(loader.add(chunk.view()).ok());
    out.emplace_back(chunk.chars(), chunk.size());
  }
  executor.kill();
  return out;
}

plugin::ByteView view(const std::string& s) { return {s.data(), s.size()}; }

void seal(std::string* chunk) {
  const uint32_t crc = crc32c(chunk->data() + 4, chunk->size() - 4);
  std::memcpy(chunk->data(), &crc, 4);
}

// Whether a loader takes all of it for whole.
bool is_taken(const std::vector<std::string>& chunks, std::string* why = nullptr) {
  Loader loader(nullptr);
  for (const std::string& chunk : chunks) {
    const Status status = loader.add(view(chunk));
    if (why != nullptr) *why = status.text();
    if (!status.ok()) return false;
  }
  return loader.complete();
}

TEST(LargeValue, IsNotReadAgainForEachChunk) {
  constexpr uint64_t kValue = 2u << 20;
  ManualExecutor executor;
  MemberRig leader(&executor, "rocksdb", 1);
  leader.create();
  leader.store->apply(Index(1), Term(2),
                      [](mvcc::Apply& apply) { apply.put("key", std::string(kValue, 'v'), 0); });
  executor.advance(10'000'000'000);  // until it is in a table
  auto frozen = freeze(executor, *leader.store);
  executor.run_until_idle();
  Source source(7, std::move(frozen->frozen), three_members(), 64 << 10);
  const uint64_t before = leader.files->counters().bytes_read;
  plugin::Buffer chunk;
  for (uint64_t number = 0; source.last() == 0; ++number) ASSERT_TRUE(source.read(number, &chunk).ok());
  EXPECT_GT(source.last(), 32u);
  EXPECT_LT(leader.files->counters().bytes_read - before, 3 * kValue);
}

TEST(Damage, LostRepeatedReorderedAndForeignChunksAreNoticed) {
  const std::vector<std::string> good = make_stream(5, 1);
  const std::vector<std::string> other = make_stream(6, 2);
  ASSERT_TRUE(is_taken(good));
  ASSERT_GT(good.size(), 6u);
  for (size_t i = 0; i < good.size(); ++i) {
    std::vector<std::string> lost = good;
    lost.erase(lost.begin() + static_cast<ptrdiff_t>(i));
    EXPECT_FALSE(is_taken(lost)) << i;
    std::vector<std::string> repeated = good;
    repeated.insert(repeated.begin() + static_cast<ptrdiff_t>(i), good[i]);
    EXPECT_FALSE(is_taken(repeated)) << i;
    if (i + 1 < good.size()) {
      std::vector<std::string> swapped = good;
      std::swap(swapped[i], swapped[i + 1]);
      EXPECT_FALSE(is_taken(swapped)) << i;
    }
    if (i >= other.size()) continue;
    std::vector<std::string> mixed = good;
    mixed[i] = other[i];
    EXPECT_FALSE(is_taken(mixed)) << i;
  }
  // The same, by somebody who can make a checksum.
  std::vector<std::string> skipping = good;
  skipping.erase(skipping.begin() + 3);
  for (size_t i = 3; i < skipping.size(); ++i) {
    const uint64_t number = i;
    std::memcpy(skipping[i].data() + 16, &number, 8);
    seal(&skipping[i]);
  }
  std::string why;
  EXPECT_FALSE(is_taken(skipping, &why));
  EXPECT_EQ(why, "the snapshot is incomplete");
}

TEST(Damage, EveryFlippedBitAndEveryMissingByteIsNoticed) {
  const std::vector<std::string> good = make_stream(5, 3, 60);
  for (size_t i = 0; i < good.size(); ++i) {
    for (size_t bit = 0; bit < good[i].size() * 8; bit += i == 0 ? 1 : 7) {
      std::vector<std::string> bad = good;
      bad[i][bit / 8] = static_cast<char>(bad[i][bit / 8] ^ (1 << bit % 8));
      ASSERT_FALSE(is_taken(bad)) << "chunk " << i << " bit " << bit;
    }
    for (size_t size = 0; size < good[i].size(); size += 5) {
      std::vector<std::string> bad = good;
      bad[i].resize(size);
      ASSERT_FALSE(is_taken(bad)) << "chunk " << i << " cut to " << size;
    }
  }
}

// Whoever can make checksums still cannot make a loader crash, nor read beyond a chunk or allocate for a
// length that is not there.
TEST(Damage, HostileChunksAreRefusedOrHarmless) {
  const std::vector<std::string> good = make_stream(5, 4);
  std::mt19937_64 random(test::seed());
  uint64_t refused = 0;
  for (int round = 0; round < 20'000; ++round) {
    const size_t at = random() % good.size();
    std::string bad = good[at];
    for (uint64_t changes = 1 + random() % 4; changes > 0; --changes) {
      const size_t place = 4 + random() % (bad.size() - 4);
      const uint64_t kind = random() % 3;
      if (kind == 0) bad[place] = static_cast<char>(random());
      if (kind == 1) bad.insert(place, std::string(random() % 12, '\xff'));
      if (kind == 2 && bad.size() > 40) bad.erase(place, random() % 12);
    }
    if (bad.size() < kHeaderBytes) continue;
    seal(&bad);
    Loader loader(nullptr);
    for (size_t i = 0; i < at; ++i) ASSERT_TRUE(loader.add(view(good[i])).ok());
    refused += loader.add(view(bad)).ok() ? 0 : 1;
  }
  EXPECT_GT(refused, 15'000u);
}

TEST(Damage, AnEngineWithoutTheEndIsNobodysStore) {
  const std::vector<std::string> good = make_stream(5, 5);
  ManualExecutor executor;
  MemberRig rig(&executor, "leveldb", 1);
  std::string name;
  ASSERT_TRUE(rig.directory.new_engine_directory("leveldb", &name).ok());
  std::unique_ptr<Receiver> receiver;
  ASSERT_TRUE(
      Receiver::open(
          {.files = rig.files.get(), .engine = rig.engine.get(), .directory = rig.directory.path(name)},
          &receiver)
          .ok());
  for (size_t i = 0; i + 1 < good.size(); ++i) ASSERT_TRUE(receiver->add(view(good[i])).ok());
  receiver.reset();
  const Status status = rig.open(name);
  EXPECT_EQ(status.code(), Code::kCorruption);
  EXPECT_NE(std::string(status.text()).find("no state record"), std::string::npos) << status.text();
}

TEST(KeptFile, ThatIsMissingOrDamagedIsNamed) {
  const std::vector<std::string> good = make_stream(5, 6);
  ManualExecutor executor;
  MemberRig rig(&executor, "memory", 1);
  std::string name;
  ASSERT_TRUE(rig.directory.new_engine_directory("memory", &name).ok());
  const std::string path = rig.directory.path(name);
  rig.options.load = load_kept(rig.files.get(), path, false);
  EXPECT_TRUE(rig.open(name).ok()) << "a founding member has none";
  rig.store.reset();
  rig.options.load = load_kept(rig.files.get(), path, true);
  EXPECT_EQ(rig.open(name).code(), Code::kCorruption);

  std::unique_ptr<Receiver> receiver;
  ASSERT_TRUE(
      Receiver::open(
          {.files = rig.files.get(), .engine = rig.engine.get(), .is_volatile = true, .directory = path},
          &receiver)
          .ok());
  for (const std::string& chunk : good) ASSERT_TRUE(receiver->add(view(chunk)).ok());
  ASSERT_TRUE(receiver->close().ok());
  ASSERT_TRUE(rig.open(name).ok());
  EXPECT_EQ(rig.store->applied(), Index(200));
  rig.store.reset();
  const uint64_t size = rig.files->get(path + "/snapshot").size();
  for (uint64_t offset = 0; offset < size; offset += 97) {
    rig.files->flip_bit(path + "/snapshot", offset, 3);
    const Status status = rig.open(name);
    ASSERT_FALSE(status.ok()) << offset;
    EXPECT_NE(std::string(status.text()).find(path + "/snapshot at offset "), std::string::npos)
        << status.text();
    rig.files->flip_bit(path + "/snapshot", offset, 3);
  }
  EXPECT_TRUE(rig.open(name).ok());
  executor.kill();
}

// ---- Memory
// ---------------------------------------------------------------------------------------------------------

// An engine with more in it than a test would like to write: records that are made as they are read.
class Endless final : public plugin::Counted<plugin::ReadView> {
 public:
  explicit Endless(int64_t records) : records_(records) {}
  plugin::Mark mark() noexcept override { return 0; }
  Status get(uint32_t, plugin::ByteView, plugin::ReadSink*) noexcept override {
    return Status(Code::kNotFound);
  }
  Status multi_get(uint32_t, plugin::View<plugin::ByteView>, plugin::ReadSink*) noexcept override {
    return Status(Code::kUnsupported);
  }
  Status scan(const plugin::ScanOptions& options, plugin::ReadSink* sink) noexcept override {
    if (options.keyspace != mvcc::kRecordsKeyspace) return {};
    mvcc::Revision from{1, 0};
    bool tombstone = false;
    if (options.begin.size != 0) {
      EXPECT_TRUE(mvcc::parse_record_key(options.begin, &from, &tombstone));
    }
    std::string value(kValue, 'v');
    for (int64_t i = from.main; i <= records_; ++i) {
      const mvcc::RecordKey key({i, 0}, false);
      mvcc::store_checksum(mvcc::record_checksum(key.view(), {value.data(), kValue - mvcc::kChecksumSize}),
                           reinterpret_cast<uint8_t*>(value.data()) + kValue - mvcc::kChecksumSize);
      if (sink->entry(0, 1, key.view(), {value.data(), value.size()}) == 0) break;
    }
    return {};
  }
  static constexpr size_t kValue = 4000;

 private:
  const int64_t records_;
};

TEST(Memory, ALargeSnapshotPassesThroughAFewMebibytes) {
  constexpr int64_t kRecords = 150'000;  // 600 MB
  mvcc::Store::Frozen frozen;
  frozen.view = plugin::make<Endless>(kRecords);
  frozen.state.revision = kRecords;
  Source source(9, std::move(frozen), three_members());
  Loader loader(nullptr);
  uint64_t bytes = 0, most = 0, before = 0;
  for (uint64_t i = 0; !loader.complete(); ++i) {
    plugin::Buffer chunk;
    ASSERT_TRUE(source.read(i, &chunk).ok());
    const Status status = loader.add(chunk.view());
    ASSERT_TRUE(status.ok()) << status.text();
    bytes += chunk.size();
    if (i == 10) before = resident_bytes(getpid());
    if (i > 10 && i % 50 == 0) most = std::max(most, resident_bytes(getpid()));
  }
  EXPECT_GT(bytes, 600'000'000u);
  EXPECT_EQ(loader.records(), static_cast<uint64_t>(kRecords));
  if (plugin::this_sanitizer()[0] != 0) return;  // which keeps what was freed
  EXPECT_LT(most, before + (8u << 20));
}

}  // namespace
}  // namespace quorate::snapshot
