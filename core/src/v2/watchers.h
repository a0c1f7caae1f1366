// The recent events of the v2 store, and the watchers that wait for more. The store keeps the history
// as state records, so its limits are part of the format of the log.
//
// [loop]
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/plugin/base.h"

namespace quorate::v2 {

struct Event {
  uint64_t index = 0;
  std::string path;
  bool removes_directory = false;
  plugin::Buffer json;
};

class Watchers;

class Watcher {
 public:
  // Either may remove this watcher, but no other, and must not use the store.
  virtual void on_event(const Event& event) = 0;
  // The history was replaced, so events may have been missed. The watcher has been removed.
  virtual void on_reset() = 0;

 protected:
  ~Watcher() = default;

 private:
  friend class Watchers;
  using ByPath = std::multimap<std::string, Watcher*, std::less<>>;
  ByPath::iterator place_;
  uint64_t since_ = 0;
  bool recursive_ = false;
  bool is_added_ = false;
};

class Watchers {
 public:
  // The history holds the events of so many indexes, unless they are larger together.
  static constexpr uint64_t kHistoryIndexes = 1000;
  static constexpr uint64_t kHistoryBytes = 64u << 20;

  // The watcher gets the events from index `since` on. It is borrowed until it is removed.
  void add(Watcher* watcher, const std::string& path, bool recursive, uint64_t since);
  // Does nothing unless it is added.
  void remove(Watcher* watcher);
  size_t size() const { return by_path_.size(); }

  // The history is complete from this index on.
  uint64_t oldest() const { return oldest_; }
  // The indexes of its events that concern such a watcher, ascending.
  std::vector<uint64_t> replay(std::string_view path, bool recursive, uint64_t since) const;
  // Null: not in the history.
  const Event* find(uint64_t index) const;

  // ---- For the store
  // `exists`: whether a path below a removed directory was a node.
  void publish(Event event, const std::function<bool(std::string_view)>& exists);
  // The store has reached this index, perhaps without an event.
  void advance(uint64_t index);
  // Drops the history and all watchers.
  void reset(uint64_t oldest);

 private:
  Watcher::ByPath by_path_;
  std::deque<Event> history_;
  uint64_t history_bytes_ = 0;
  uint64_t oldest_ = 1;
};

}  // namespace quorate::v2
