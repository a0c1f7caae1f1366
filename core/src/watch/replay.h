// Reads and encodes about one response of a watcher's past events.
//
// [loop] Internal to watch.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "mvcc/store.h"
#include "watch/options.h"
#include "watch/watcher.h"

namespace quorate::watch {

// The query for what a watcher needs next. It owns its keys, so it may outlive the watcher.
class WatchedChanges {
 public:
  explicit WatchedChanges(const Watcher& watcher);
  WatchedChanges(const WatchedChanges&) = delete;
  WatchedChanges& operator=(const WatchedChanges&) = delete;

  mvcc::ChangeQuery& query() { return query_; }
  const mvcc::ChangeQuery& query() const { return query_; }

 private:
  const std::string key_, range_end_;
  mvcc::ChangeQuery query_;
};

// Owned by a shared pointer. Destroying it cancels it, and must precede the end of the store.
class Replay : public std::enable_shared_from_this<Replay> {
 public:
  struct Limits {
    uint64_t total_bytes;  // it ends once it has more, even within a revision
    uint64_t read_bytes;   // of one read of the store
  };

  // Once it has a whole revision, it reads on only while `may_continue` returns true. `done` may run within
  // start(), and may release the replay.
  Replay(Executor& executor, mvcc::Store& store, const Watcher& watcher, Limits limits,
         UniqueFunction<bool()> may_continue, Task done);
  void start() { read(); }

  // Every event before the revision end(), and perhaps some of that one. Both forms of each event are the one
  // that the watcher asked for.
  std::span<const EventRef> events() const;
  int64_t end() const { return wanted_.query().from.main; }
  // The store's revision when the last read began.
  int64_t current() const { return current_; }
  // Why the store could not be read. A compaction is no error: the replay ends early.
  const std::string& error() const { return error_; }
  bool is_damaged() const { return is_damaged_; }  // the error is a missing or corrupt record

 private:
  void read();
  void on_read(const mvcc::Changes& result);
  bool is_complete();

  Executor& executor_;
  mvcc::Store& store_;
  WatchedChanges wanted_;
  const int64_t begin_;
  const Limits limits_;
  UniqueFunction<bool()> may_continue_;
  Task done_;
  Pending events_;
  uint64_t reads_ = 0;
  int64_t current_ = 0;
  std::string error_;
  bool is_damaged_ = false;
};

}  // namespace quorate::watch
