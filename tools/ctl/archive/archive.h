// A continuous backup as a whole: the names of its objects, and reading them with their checks.
#pragma once

#include <deque>
#include <future>
#include <map>
#include <optional>
#include <set>

#include "quorate/runtime.h"
#include "tools/ctl/archive/object.h"

namespace quorate::ctl::archive {

// One unbroken history. A gap or a restored source starts the next.
struct Timeline {
  uint64_t number = 0;
  std::set<uint64_t> changes{};  // the sequence numbers of the change files
  // The snapshots' revisions, by the sequence number of the first change file that a restore needs with them.
  std::map<uint64_t, int64_t> snapshots{};

  std::string changes_name(uint64_t sequence) const;
  std::string snapshot_name(uint64_t sequence, int64_t revision) const;
  std::string snapshot_name(uint64_t sequence) const {
    return snapshot_name(sequence, snapshots.at(sequence));
  }
  // One past the last change file that is known to have been written.
  uint64_t end() const;
  // The first change file from `sequence` on that is missing; end() if none is.
  uint64_t gap_from(uint64_t sequence) const;
  // Of its last change file, or if that is gone, of the snapshot after it.
  std::string last_name() const;
};

// [thread-safe] Errors are thrown: BadObject, which names the object, or Failure.
struct Archive {
  std::unique_ptr<Store> store;
  Key key;
  std::string spool_directory;
  // An Unreadable object counts as a BadObject. Not for the agent, which may delete or replace those.
  bool skips_unreadable = false;

  // Oldest first. Objects with other names are left out, and so are names up to `after`.
  std::vector<Timeline> timelines(const std::string& after = {}) const;
  // Without a sink it reads only the header.
  Header read(const std::string& name, const Sink& sink = {}) const;
  // The same, but nothing in place of BadObject.
  std::optional<Header> try_read(const std::string& name, const Sink& sink = {}) const;
  // "LOCATION/NAME: problem".
  BadObject bad_object(const std::string& name, const std::string& problem) const;
  // An empty file without a name, which vanishes when it is released.
  plugin::Ref<File> new_spool_file() const;
};

// Calls fetch(first), fetch(first + 1), ... on other threads, a few ahead of next(), to hide the store's
// latency.
template <typename T>
class Prefetcher {
 public:
  Prefetcher(uint64_t first, uint64_t end, size_t ahead, std::function<T(uint64_t)> fetch)
      : next_(first), end_(end), ahead_(ahead), fetch_(std::move(fetch)) {}

  // Throws what fetch() threw. REQUIRES: fewer than end - first calls so far.
  T next() {
    while (next_ < end_ && running_.size() < ahead_)
      running_.push_back(std::async(std::launch::async, fetch_, next_++));
    std::future<T> result = std::move(running_.front());
    running_.pop_front();
    return result.get();
  }

 private:
  uint64_t next_;
  const uint64_t end_;
  const size_t ahead_;
  const std::function<T(uint64_t)> fetch_;
  std::deque<std::future<T>> running_;
};

}  // namespace quorate::ctl::archive
