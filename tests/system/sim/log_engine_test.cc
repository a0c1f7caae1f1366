// The simulator's own storage engine keeps the contract that core relies on.
#include "support/log_engine.h"

#include <gtest/gtest.h>

#include <map>

#include "support/plugin_host.h"
#include "tools/check/storage/fault_files.h"

namespace quorate::test {
namespace {

using Contents = std::map<std::string, std::string>;

struct Collect final : plugin::ReadSink {
  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
    found[{key.chars(), key.size}] = {value.chars(), value.size};
    return 1;
  }
  Contents found;
};

Contents contents(plugin::Store* store) {
  plugin::Ref<plugin::ReadView> view;
  Collect collect;
  EXPECT_TRUE(store->new_read_view(view.out()).ok());
  EXPECT_TRUE(view->scan({}, &collect).ok());
  return collect.found;
}

// After every cut: a prefix of the batches, not before the last sync.
TEST(LogEngine, LosesNothingButTheTail) {
  auto files = plugin::make<FaultFiles>();
  files->make_dirs("/store");
  plugin::Object* object = nullptr;
  ASSERT_TRUE(
      load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-memory")).create(nullptr, {}, &object).ok());
  auto memory =
      plugin::Ref<plugin::Engine>::adopt(static_cast<plugin::Engine*>(object->query(plugin::Engine::kId)));
  auto engine = make_log_engine(files.get(), memory);
  plugin::OpenInfo info;
  info.directory = "/store";
  info.keyspaces = 1;
  std::vector<Contents> history = {{}};  // after each batch since the start
  size_t synced = 0;
  Dice dice(1);
  for (int round = 0; round < 300; ++round) {
    plugin::Ref<plugin::Store> store;
    plugin::Status status = engine->open(info, nullptr, store.out());
    ASSERT_TRUE(status.ok()) << "round " << round << ": " << status.text();
    const Contents now = contents(store.get());
    size_t kept = synced;
    while (kept < history.size() && history[kept] != now) ++kept;
    ASSERT_LT(kept, history.size()) << "round " << round << ": not a prefix";
    history.resize(kept + 1);
    synced = kept;
    for (uint64_t n = dice.below(12); n > 0; --n) {
      Contents next = history.back();
      const std::string key = "k" + std::to_string(dice.below(20));
      const std::string value = std::to_string(history.size()) + std::string(dice.heavy(1, 11), 'v');
      const plugin::WriteOp put{
          plugin::WriteKind::kPut, 0, {key.data(), key.size()}, {value.data(), value.size()}};
      next[key] = value;
      history.push_back(std::move(next));
      ASSERT_TRUE(store->write({&put, 1}, history.size()).ok());
      if (dice.below(4) != 0) continue;
      ASSERT_TRUE(store->sync(history.size()).ok());
      synced = history.size() - 1;
    }
    store.reset();
    files->power_cut(PowerCut::random(dice.next(), round % 2 == 1));
  }
}

TEST(LogEngine, NamesDamageOfWhatWasSynced) {
  auto files = plugin::make<FaultFiles>();
  files->make_dirs("/store");
  plugin::Object* object = nullptr;
  ASSERT_TRUE(
      load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-memory")).create(nullptr, {}, &object).ok());
  auto memory =
      plugin::Ref<plugin::Engine>::adopt(static_cast<plugin::Engine*>(object->query(plugin::Engine::kId)));
  auto engine = make_log_engine(files.get(), memory);
  plugin::OpenInfo info;
  info.directory = "/store";
  info.keyspaces = 1;
  plugin::Ref<plugin::Store> store;
  ASSERT_TRUE(engine->open(info, nullptr, store.out()).ok());
  for (uint64_t i = 1; i < 4; ++i) {
    const plugin::WriteOp put{plugin::WriteKind::kPut, 0, {"key", 3}, {"value", 5}};
    ASSERT_TRUE(store->write({&put, 1}, i).ok());
    ASSERT_TRUE(store->sync(i).ok());
  }
  ASSERT_TRUE(store->close().ok());
  store.reset();
  files->flip_bit("/store/log", 50, 3);
  const plugin::Status status = engine->open(info, nullptr, store.out());
  EXPECT_EQ(status.code(), plugin::Code::kCorruption) << status.text();
}

}  // namespace
}  // namespace quorate::test
