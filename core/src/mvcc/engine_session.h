// The open engine: opens, converts and reopens it, lends it to readers, and knows its state and size.
//
// [loop] unless said otherwise. Private to mvcc.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "mvcc/engine_views.h"
#include "mvcc/store.h"
#include "runtime/scope.h"

namespace quorate::mvcc {

struct EngineLocation {
  plugin::Ref<plugin::Engine> engine;
  std::string directory;
  std::vector<std::pair<std::string, std::string>> options;
};

class EngineSession {
 public:
  // Keeps the engine from being reopened. It may outlive the session.
  class Handle {
   public:
    Handle() = default;
    Handle(Handle&& o) noexcept
        : session_(std::exchange(o.session_, nullptr)),
          alive_(std::move(o.alive_)),
          store_(std::move(o.store_)) {}
    Handle& operator=(Handle&& o) noexcept {
      std::swap(session_, o.session_);
      std::swap(alive_, o.alive_);
      std::swap(store_, o.store_);
      return *this;
    }
    ~Handle();
    plugin::Store* get() const { return store_.get(); }

   private:
    friend class EngineSession;
    EngineSession* session_ = nullptr;
    std::weak_ptr<bool> alive_;
    plugin::Ref<plugin::Store> store_;
  };

  // `options` and `events` are borrowed.
  EngineSession(Runtime runtime, EngineLocation location, const StoreOptions& options, Store::Events& events);
  ~EngineSession();

  // ---- The start, which blocks.
  // *state is what the engine holds. Adds or removes index records as the options say;
  // `rebuild_index_records` replaces those that exist.
  plugin::Status open(State* state, bool rebuild_index_records);
  // With StoreOptions::accept, open() may have left the engine read-only and unconverted. This completes it.
  plugin::Status make_writable(State* state, bool rebuild_index_records);
  // Posts the events of the engine's own threads to the loop from now on. Both may be called after the
  // session's end.
  void listen(std::function<void(plugin::Mark)> on_durable,
              std::function<void(const plugin::Status&)> on_error);
  // The engine's last batch, if the start had no space and nothing has been written since. The engine may
  // then still hold a partial entry, which is removed before the first write.
  std::optional<uint64_t> batch_at_full_start() const { return batch_at_full_start_; }

  // ---- For readers.
  // Calls `use` now or, while the engine is being reopened, once that has ended. A handle without a store:
  // the engine could not be opened.
  void with_engine(UniqueFunction<void(Handle)> use);
  // Why a Handle has no store: busy if the engine is waiting for file descriptors, otherwise io.
  plugin::Status not_open() const;
  void report_damage(const std::string& what) {
    if (events_.on_damage) events_.on_damage(what);
  }

  // ---- For the writer, which needs no handle because only it calls reopen().
  const plugin::Ref<plugin::Store>& store() const { return store_; }  // null: not open
  // After an error, the engine must be reopened before the next write.
  void poison() { is_poisoned_ = true; }
  bool is_poisoned() const { return is_poisoned_; }
  bool is_reopening() const { return is_reopening_; }
  // Leaves the engine as it is unless its disk has `space_needed` bytes free, and its readers end soon.
  // `done` gets what the engine then holds, before any waiting reader goes on. REQUIRES: it is poisoned, and
  // no write or sync is in flight.
  void reopen(uint64_t space_needed, UniqueFunction<void(const plugin::Status&, const State&)> done);
  void set_state(EngineState state, std::string why);
  // Blocking.
  plugin::Status close();
  bool is_closed() const { return is_closed_; }
  // Nothing is called back any more. Afterwards any thread may destroy the object.
  void end_callbacks() { scope_.close(); }

  // ---- State and size.
  EngineState state() const { return state_; }
  const std::string& why() const { return why_; }
  const std::string& directory() const { return location_.directory; }
  uint64_t disk_size() const { return disk_size_; }
  // Calls `done` once disk_size() is up to date, or at once if the engine is not open.
  void refresh_disk_size(Task done);
  // For a size that a sync is about to read. The result must not be called after the session's end.
  UniqueFunction<void(uint64_t)> expect_disk_size();
  const Store::EngineStatistics& statistics() const { return statistics_; }
  void refresh_statistics();  // on a worker thread

 private:
  class EventSink;
  struct Reopening;

  plugin::Status open_for_writing(State* state, bool rebuild_index_records);
  plugin::Status convert(State* state, bool fresh, bool rebuild);
  void await_readers(const std::shared_ptr<Reopening>& job);
  void end_reopening(Reopening& job);
  // These four run on any thread, one at a time.
  plugin::Status open_engine(plugin::Ref<plugin::Store>* store, bool read_only = false);
  plugin::Status open_with_state(plugin::Ref<plugin::Store>* store, State* state, bool* fresh);
  plugin::Status open_without_partial_entry(plugin::Ref<plugin::Store>* store, State* state, bool* fresh);
  plugin::Status open_again(Reopening& job);

  const Runtime runtime_;
  const EngineLocation location_;
  const StoreOptions& options_;
  Store::Events& events_;
  Scope scope_{runtime_.executor};
  std::unique_ptr<EventSink> sink_;
  plugin::Ref<plugin::Store> store_;
  bool is_read_only_ = false, is_poisoned_ = false, is_reopening_ = false, is_closed_ = false;
  bool lacks_descriptors_ = false;  // at the last attempt to reopen
  std::optional<uint64_t> batch_at_full_start_;
  uint32_t handles_ = 0;
  std::vector<UniqueFunction<void(Handle)>> waiting_;  // for the end of reopening
  EngineState state_ = EngineState::kHealthy;
  std::string why_;
  uint64_t disk_size_ = 0, size_refreshes_ = 0;
  Store::EngineStatistics statistics_;
  bool reading_statistics_ = false;
};

}  // namespace quorate::mvcc
