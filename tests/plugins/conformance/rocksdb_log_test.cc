// The level at which storage-rocksdb passes on RocksDB's messages.
#include <atomic>
#include <random>

#include "plugins/conformance/engine.h"
#include "quorate/plugin/storage_load.h"

namespace quorate::check {
namespace {

class FlushWaits final : public plugin::Counted<plugin::Log> {
 public:
  bool enabled(plugin::LogLevel) noexcept override { return true; }
  void write(plugin::LogLevel level, plugin::ByteView message, plugin::ByteView) noexcept override {
    if (level >= plugin::LogLevel::kWarn) ++warnings;
    if (std::string_view(message.chars(), message.size).find("waiting for flush") == std::string_view::npos)
      return;
    if (level != plugin::LogLevel::kDebug) ++above_debug;
    ++all;
  }

  std::atomic<int> all{0}, above_debug{0}, warnings{0};
};

class RocksDbLog : public testing::Test {
 protected:
  void SetUp() override;

  const Engine engine_{"storage-rocksdb", {{"memtable", "1MiB"}}};
  const plugin::Ref<FlushWaits> log_ = plugin::make<FlushWaits>();
  const plugin::Ref<Host> host_ = plugin::make<Host>();
  plugin::Ref<plugin::Object> root_;
  Events events_;
  plugin::Ref<plugin::Store> store_;
};

void RocksDbLog::SetUp() {
  host_->offer<plugin::Log>(log_.get());
  root_ = engine_.target.create(host_.get());
  const std::vector<plugin::Option> options = view_of(engine_.target.options);
  plugin::OpenInfo info;
  info.directory = engine_.target.directory.c_str();
  info.keyspaces = kKeyspaces;
  info.options = {options.data(), options.size()};
  auto* const opener = static_cast<plugin::Engine*>(root_->query(plugin::Engine::kId));
  ASSERT_TRUE(opener->open(info, &events_, store_.out()).ok());
}

TEST_F(RocksDbLog, ABulkLoadCausesNoWarning) {
  auto* const loader = static_cast<plugin::BulkLoader*>(store_->query(plugin::BulkLoader::kId));
  const Batch batch = {{plugin::WriteKind::kPut, kRecords, "key", "value"}};
  ASSERT_TRUE(loader->load({view_of(batch).data(), 1}).ok());
  ASSERT_TRUE(loader->finish_load().ok());
  EXPECT_TRUE(store_->close().ok());
  EXPECT_EQ(log_->warnings, 0);
}

TEST_F(RocksDbLog, AWriteThatWaitsForAFlushIsNoWarning) {
  std::mt19937_64 random(1);
  std::string value(2u << 20, '\0');
  for (char& c : value) c = static_cast<char>(random());
  const Batch batch = {{plugin::WriteKind::kPut, kRecords, "large", value}};
  const std::vector<plugin::WriteOp> operations = view_of(batch);
  for (plugin::Mark mark = 1; mark <= 500 && log_->all == 0; ++mark)
    EXPECT_TRUE(store_->write({operations.data(), operations.size()}, mark).ok());
  EXPECT_TRUE(store_->close().ok());
  EXPECT_GT(log_->all, 0);
  EXPECT_EQ(log_->above_debug, 0);
}

}  // namespace
}  // namespace quorate::check
