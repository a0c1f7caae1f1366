// A member's store over an engine plugin, on a disk of its own, as far as snapshots need one.
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <random>
#include <string>
#include <vector>

#include "mvcc/store.h"
#include "server/disk/data_dir.h"
#include "server/state/members_record.h"
#include "support/manual_executor.h"
#include "support/plugin_host.h"
#include "support/raft_messages.h"
#include "tools/check/storage/fault_files.h"

namespace quorate::test {

inline const std::vector<std::string> kEngines = {"memory", "rocksdb", "leveldb"};

// Three members, as the log's Base has them.
inline std::string three_members() {
  server::Membership members;
  for (uint64_t id : {1, 2, 3}) members.set({.id = id, .name = "n" + std::to_string(id), .peer_urls = {"u"}});
  return encode_members(members);
}

class MemberRig {
 public:
  MemberRig(ManualExecutor* executor, std::string engine_name, uint64_t seed)
      : executor_(*executor), engine_name(std::move(engine_name)), random(plugin::make<SeededRandom>(seed)) {
    const plugin::Descriptor& d =
        load_plugin(plugin_path(QUORATE_BINARY_DIR, "storage-" + this->engine_name));
    is_volatile = (d.capabilities & plugin::kCapVolatile) != 0;
    host_ = plugin::make<PluginHost>(files.get(), log.get(), &executor_.clock(), random.get());
    plugin::Object* object = nullptr;
    EXPECT_TRUE(d.create(host_.get(), {}, &object).ok());
    engine =
        plugin::Ref<plugin::Engine>::adopt(static_cast<plugin::Engine*>(object->query(plugin::Engine::kId)));
    runtime = {&executor_, files.get(), random.get(), log.get()};
    files->make_dirs("/data");
    EXPECT_TRUE(directory.open(*files, "/data", "").ok());
    options.cache_bytes = 1 << 20;
    options.write_bytes = 4096;
    options.compaction_batch = 50;
    options.compaction_follows_writes = false;  // the history makes the snapshots large
    options.is_volatile = is_volatile;
  }

  plugin::Status open(const std::string& name, mvcc::Recovered* out = nullptr) {
    mvcc::Recovered recovered;
    return mvcc::Store::open(runtime, engine.get(), directory.path(name), {}, options, {}, &store,
                             out == nullptr ? &recovered : out);
  }
  // An empty store to write to.
  void create() {
    ASSERT_TRUE(directory.new_engine_directory(engine_name, &current).ok());
    const plugin::Status status = open(current);
    ASSERT_TRUE(status.ok()) << status.text();
  }
  // Applies so many entries: puts, deletes, meta records, and now and then a compaction.
  void write(uint64_t entries, uint64_t longest_value = 300) {
    for (uint64_t i = 0; i < entries; ++i) {
      ++index;
      store->apply(Index(index), Term(2 + index / 300), [&](mvcc::Apply& apply) {
        const uint64_t kind = pick(100);
        const std::string key = "key" + std::to_string(pick(400));
        if (kind < 80) {
          apply.put(key, std::string(pick(longest_value), static_cast<char>('a' + pick(26))),
                    static_cast<int64_t>(pick(2) * pick(5)));
        } else if (kind < 90) {
          apply.remove(api::Interval::of(key, key + "5"), [](std::string_view, const mvcc::KeyVersion&) {});
        } else if (kind < 97) {
          apply.set_meta("lease/" + std::to_string(pick(30)), pick(4) == 0 ? "" : std::to_string(index));
        } else if (store->revision() - 20 > store->compacted()) {
          store->compact(apply, store->revision() - 20);
        }
      });
    }
  }
  uint64_t pick(uint64_t bound) {
    uint64_t v = 0;
    random->fill(&v, sizeof v);
    return v % bound;
  }

  mvcc::Store::Hash hash_kv(mvcc::Store& of, int64_t revision = 0) {
    mvcc::Store::Hash out;
    bool done = false;
    of.hash_kv(revision, [&](const mvcc::Store::Hash& hash) {
      out = hash;
      done = true;
    });
    while (!done) executor_.advance(1'000'000);
    return out;
  }
  // Everything a client could read at the current revision.
  std::string contents(mvcc::Store& of) {
    std::string out;
    bool done = false;
    mvcc::RangeQuery query{api::Interval::all()};
    of.range(query, [&](const mvcc::RangeResult& result) {
      EXPECT_EQ(result.error, mvcc::ReadError::kNone) << result.text;
      for (const mvcc::Record& record : result.records) {
        out += std::to_string(record.size) + ":";
        out.append(record.chars(), record.size);
      }
      done = true;
    });
    while (!done) executor_.advance(1'000'000);
    return out;
  }

 private:
  ManualExecutor& executor_;
  plugin::Ref<PluginHost> host_;

 public:
  const std::string engine_name;
  bool is_volatile = false;
  plugin::Ref<FaultFiles> files = plugin::make<FaultFiles>();
  plugin::Ref<LogLines> log = plugin::make<LogLines>();
  plugin::Ref<SeededRandom> random;
  plugin::Ref<plugin::Engine> engine;
  Runtime runtime;
  server::DataDir directory;
  mvcc::StoreOptions options;
  std::string current;  // the directory of `store`
  std::unique_ptr<mvcc::Store> store;
  uint64_t index = 0;
};

}  // namespace quorate::test
