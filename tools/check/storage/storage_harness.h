// What the storage suites share: a plugin opened on some Files, a model, and batches made from a seed.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "quorate/plugin/bytes.h"
#include "quorate/plugin/storage.h"
#include "tools/check/storage/fault_files.h"
#include "tools/check/suite.h"
#include "tools/check/watch/blocking.h"
#include "tools/check/watch/secrets.h"

namespace quorate::check {

using test::FaultFiles;

constexpr uint32_t kKeyspaces = 3;
constexpr uint32_t kRecords = 0;  // ascending keys; old ones are deleted
constexpr uint32_t kMeta = 1;     // "applied": the number of the last batch
constexpr uint32_t kRandom = 2;   // random keys

struct Change {
  plugin::WriteKind kind;
  uint32_t keyspace;
  std::string key;
  std::string value;
};
using Batch = std::vector<Change>;
std::vector<plugin::WriteOp> view_of(const Batch& batch);
std::vector<plugin::WriteOp> view_of(const Batch& batch, Lender& lend);

std::string random_bytes(std::mt19937_64& random, uint64_t size);
// One of a few hundred keys: empty, with zero bytes and 0xff, and prefixes of each other.
std::string awkward_key(std::mt19937_64& random);

// The i-th batch (from 1) of a seed, always the same. `size_factor` scales values.
Batch make_batch(uint64_t seed, uint64_t i, bool delete_range, uint64_t size_factor = 1);

// What a store should hold.
class Model {
 public:
  using Map = std::map<std::string, std::string>;
  void apply(const Batch& batch);
  const Map& keyspace(uint32_t i) const { return maps_[i]; }
  bool operator==(const Model& o) const { return maps_ == o.maps_; }
  uint64_t applied() const;  // of kMeta
  void put(uint32_t keyspace, const std::string& key, const std::string& value) {
    maps_[keyspace][key] = value;
  }
  void set(uint32_t keyspace, Map map) { maps_[keyspace] = std::move(map); }

 private:
  std::vector<Map> maps_{kKeyspaces};
};
Model model_after(uint64_t seed, uint64_t batches, bool delete_range, uint64_t size_factor = 1);

// Collects what reads answer.
class Answers final : public plugin::ReadSink {
 public:
  uint32_t entry(uint64_t position, uint32_t found, plugin::ByteView key,
                 plugin::ByteView value) noexcept override;
  struct Entry {
    uint64_t position;
    bool found;
    std::string key;
    std::string value;
  };
  std::vector<Entry> entries;
  uint64_t limit = UINT64_MAX;
};

class Events final : public plugin::StorageEvents {
 public:
  explicit Events(std::function<void(plugin::Mark)> when_durable = {})
      : when_durable_(std::move(when_durable)) {}
  void on_durable(plugin::Mark mark) noexcept override;
  void on_background_error(const plugin::Status& status) noexcept override;
  void on_pressure(uint32_t level) noexcept override { require(level <= 2, "on_pressure() takes 0, 1 or 2"); }
  plugin::Mark durable() const { return durable_.load(); }
  uint64_t errors() const { return errors_.load(); }
  // Waits for the first: the thread that failed tells, perhaps a moment after a call has answered the error.
  uint64_t errors_after_a_refusal() const;
  // The same of what a sync has found durable already.
  bool becomes_durable(plugin::Mark mark) const;

 private:
  const std::function<void(plugin::Mark)> when_durable_;
  std::atomic<plugin::Mark> durable_{0};
  std::atomic<uint64_t> errors_{0};
};

// Where a store keeps its files.
struct Disk {
  plugin::Ref<FaultFiles> files;  // null: the real disk
  std::string directory;          // exists on the real disk too, so that direct I/O does no harm
};
// An empty one: simulated, unless the plugin declares kCapOwnIo. [thread-safe]
Disk new_disk(const Target& target);
Disk new_real_disk(const Target& target);

struct ListedFile {
  uint64_t size = 0, allocated = 0;
  uint32_t checksum = 0;
};
using Listing = std::map<std::string, ListedFile>;  // by path within the store's directory
Listing list_files(const Disk& disk, bool with_checksums);
// Fails the check if a file other than a lock file differs. `who` begins the message.
void require_unchanged(const Listing& before, const Listing& after, const std::string& who);

// End the check as not proved if the plugin's capabilities rule it out.
void needs_durability(const Target& target);
void needs_simulated_disk(const Target& target);

using Statistics = std::multimap<std::string, std::string>;

// An engine with a host around one disk. The target outlives it.
class Subject {
 public:
  Subject(const Target& target, Disk disk);
  explicit Subject(const Target& target) : Subject(target, new_disk(target)) {}
  ~Subject();
  Subject(const Subject&) = delete;

  bool is_volatile() const { return (capabilities_ & plugin::kCapVolatile) != 0; }
  bool delete_range() const { return (capabilities_ & plugin::kCapDeleteRange) != 0; }
  const Disk& disk() const { return disk_; }
  plugin::Engine* engine() { return engine_; }
  const Options& options() const { return options_; }
  Events& events() { return *events_; }  // of the last open()
  plugin::Store* store() { return store_.get(); }

  plugin::Status open(uint32_t keyspaces = kKeyspaces, bool read_only = false);
  plugin::Status close();
  void release_engine() { engine_ = nullptr, root_.reset(); }  // the store stays
  plugin::Status write(const Batch& batch, plugin::Mark mark);
  plugin::Mark durable_mark();
  Statistics statistics();

  // These fail the check on an error.
  plugin::Ref<plugin::ReadView> view();
  void must_open() { require_ok(open(), "open()"); }
  void must_close() { require_ok(close(), "close()"); }
  void must_write(const Batch& batch, plugin::Mark mark) { require_ok(write(batch, mark), "write()"); }
  void must_sync(plugin::Mark mark) { require_ok(store_->sync(mark), "sync()"); }

  std::function<void(plugin::Mark)>
      when_durable;  // optional: called within on_durable(); set it before open()

 private:
  const uint64_t capabilities_;
  const Disk disk_;
  const Options& options_;
  plugin::Ref<Host> host_ = plugin::make<Host>();
  plugin::Ref<plugin::Object> root_;
  plugin::Engine* engine_ = nullptr;
  std::unique_ptr<Events> events_;
  plugin::Ref<plugin::Store> store_;
};

uint64_t bytes_on_disk(const Subject& subject);

// Everything a view holds, by scans; not ok: the first error.
plugin::Status read_all(plugin::ReadView* view, Model* out);
// Fails the check unless the view holds exactly `expected`. `what` begins the message.
void require_contents(plugin::ReadView* view, const Model& expected, const std::string& what);
// Fails the check unless the store holds exactly the first n batches for some n >= `least`; returns n.
uint64_t check_prefix(Subject* subject, uint64_t seed, uint64_t least, uint64_t most,
                      uint64_t size_factor = 1);
uint64_t check_prefix(Subject* subject, uint64_t least, uint64_t most,
                      const std::function<Model(uint64_t)>& model_of);

// Runs job(0) to job(count - 1) in child processes, several at a time, and counts those that return true. Not
// threads: an engine may pause for a second after each error, on a thread that all its stores share. The
// caller must not have loaded the plugin.
uint64_t in_parallel(uint64_t count, const std::function<bool(uint64_t)>& job);

}  // namespace quorate::check
