// RocksDB's bulk load on disks that refuse something.
#include <random>

#include "plugins/conformance/engine.h"
#include "quorate/plugin/storage_load.h"
#include "server/disk/salvage/writer.h"
#include "snapshot/loader.h"

namespace quorate::check {
namespace {

using plugin::Code;
using test::FileOp;

class RocksDbLoad : public testing::Test {
 protected:
  // Three tables, of many writes each.
  plugin::Status load(const test::FileFault& fault) {
    subject_.must_open();
    subject_.disk().files->fail(fault);
    auto* loader = static_cast<plugin::BulkLoader*>(subject_.store()->query(plugin::BulkLoader::kId));
    std::mt19937_64 random(1);
    for (int i = 1000; i < 1100; ++i) {
      std::string value(100'000, 0);
      for (char& c : value) c = static_cast<char>(random());
      const Batch batch = {{plugin::WriteKind::kPut, kRecords, std::to_string(i), value}};
      model_.apply(batch);
      if (plugin::Status s = loader->load({view_of(batch).data(), 1}); !s.ok()) return s;
    }
    return loader->finish_load();
  }

  Engine engine_{"storage-rocksdb", {{"file_size", "1MiB"}}};
  Subject subject_{engine_.target};
  Model model_;
};

TEST_F(RocksDbLoad, WorksWithoutHardLinks) {
  ASSERT_TRUE(load({.op = FileOp::kLink, .repeated = true}).ok());
  subject_.must_close();
  subject_.must_open();
  require_contents(subject_.view().get(), model_, "after the load");
  for (const std::string& name : subject_.disk().files->names(subject_.disk().directory))
    EXPECT_FALSE(name.starts_with("loading-")) << name;
}

TEST_F(RocksDbLoad, ANameThatCouldNotBeRemovedDoesNotCostATable) {
  ASSERT_TRUE(load({.op = FileOp::kRemove, .path_part = "loading-"}).ok());
  subject_.must_close();
  subject_.must_open();
  require_contents(subject_.view().get(), model_, "after the load");
}

// Before RocksDB 9.10, a compaction drops loaded entries while a view from before the first write is open
// (its pull request 13155). The core's loader ends with a write.
TEST_F(RocksDbLoad, TheFirstViewAfterASnapshotCostsNoRecord) {
  subject_.must_open();
  const auto key_at = [](int64_t main) {
    return std::string(as_text(mvcc::RecordKey({main, 0}, false).view()));
  };
  snapshot::ChunkWriter entries(snapshot::ChunkKind::kEntries, 1, 1, snapshot::kMinChunkBytes);
  for (const int64_t main : {2, 3, 4}) {
    const std::string key = key_at(main), value = server::salvage::with_checksum(key, "value");
    snapshot::write_entry({kRecords, as_bytes(key), value.size(), 0, as_bytes(value)}, false, &entries);
  }
  snapshot::Loader loader(subject_.store());
  for (const plugin::Buffer& chunk :
       {snapshot::write_head(1, {}), entries.finish(), snapshot::write_end(1, 2, {{3, 0}})})
    require_ok(loader.add(chunk.view()), "the loader");
  const auto first_view = subject_.view();
  subject_.must_write({{plugin::WriteKind::kDelete, kRecords, key_at(3), ""}}, 10);
  require_ok(subject_.store()->compact(kRecords, {}, {}), "compact()");
  require_ok(read_all(subject_.view().get(), &model_), "scan()");
  EXPECT_EQ(model_.keyspace(kRecords).size(), 2u);
}

class RocksDbLoadWrite : public RocksDbLoad, public testing::WithParamInterface<uint64_t> {};
// A table takes 17 writes.
INSTANTIATE_TEST_SUITE_P(, RocksDbLoadWrite, testing::Values(1, 15, 16, 17, 18));

TEST_P(RocksDbLoadWrite, OneThatFailsInTheBackgroundFailsTheLoad) {
  const plugin::Status status =
      load({.op = FileOp::kWrite, .path_part = "loading-", .nth = GetParam(), .code = Code::kNoSpace});
  EXPECT_EQ(status.code(), Code::kNoSpace) << status.text();
}

}  // namespace
}  // namespace quorate::check
