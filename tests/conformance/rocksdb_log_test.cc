// The level at which storage-rocksdb passes on RocksDB's messages.
#include <atomic>
#include <random>

#include "conformance/engine.h"

namespace quorate::check {
namespace {

class FlushWaits final : public plugin::Counted<plugin::Log> {
 public:
  bool enabled(plugin::LogLevel) noexcept override { return true; }
  void write(plugin::LogLevel level, plugin::ByteView message, plugin::ByteView) noexcept override {
    if (std::string_view(message.chars(), message.size).find("waiting for flush") == std::string_view::npos)
      return;
    if (level != plugin::LogLevel::kDebug) ++above_debug;
    ++all;
  }

  std::atomic<int> all{0}, above_debug{0};
};

TEST(RocksDbLog, AWriteThatWaitsForAFlushIsNoWarning) {
  const Engine engine("storage-rocksdb", {{"memtable", "1MiB"}});
  const auto log = plugin::make<FlushWaits>();
  const auto host = plugin::make<Host>();
  host->offer<plugin::Log>(log.get());
  const plugin::Ref<plugin::Object> root = engine.target.create(host.get());
  const std::vector<plugin::Option> options = view_of(engine.target.options);
  plugin::OpenInfo info;
  info.directory = engine.target.directory.c_str();
  info.keyspaces = kKeyspaces;
  info.options = {options.data(), options.size()};
  Events events;
  plugin::Ref<plugin::Store> store;
  auto* const opener = static_cast<plugin::Engine*>(root->query(plugin::Engine::kId));
  ASSERT_TRUE(opener->open(info, &events, store.out()).ok());

  std::mt19937_64 random(1);
  std::string value(2u << 20, '\0');
  for (char& c : value) c = static_cast<char>(random());
  const Batch batch = {{plugin::WriteKind::kPut, kRecords, "large", value}};
  const std::vector<plugin::WriteOp> operations = view_of(batch);
  for (plugin::Mark mark = 1; mark <= 500 && log->all == 0; ++mark)
    EXPECT_TRUE(store->write({operations.data(), operations.size()}, mark).ok());
  EXPECT_TRUE(store->close().ok());
  EXPECT_GT(log->all, 0);
  EXPECT_EQ(log->above_debug, 0);
}

}  // namespace
}  // namespace quorate::check
