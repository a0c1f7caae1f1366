// One watch, and its position in the history.
//
// [loop] Internal to watch.
#pragma once

#include <algorithm>
#include <boost/intrusive/list.hpp>
#include <boost/intrusive/set.hpp>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/assert.h"
#include "watch/events.h"
#include "watch/key_range.h"

namespace quorate::watch {

class Stream;
struct Group;
struct Watcher;

using AutoUnlink = boost::intrusive::link_mode<boost::intrusive::auto_unlink>;
using Link = boost::intrusive::list_member_hook<AutoUnlink>;
template <typename T, Link T::*kLink>
using LinkedList = boost::intrusive::list<T, boost::intrusive::member_hook<T, Link, kLink>,
                                          boost::intrusive::constant_time_size<false>>;

// What only a watcher that is behind needs. Destroying it takes the watcher out of every queue and read.
struct Lag {
  using IndexLink = boost::intrusive::set_member_hook<AutoUnlink, boost::intrusive::optimize_size<true>>;

  Lag(Watcher& of, uint64_t now_ns) : watcher(of), since_ns(now_ns) {}

  Watcher& watcher;
  uint64_t since_ns;  // when it was created, or last had everything
  Link in_unsynced;
  Link in_queue;  // or in a read. Unlinked while its stream has something to send for it
  IndexLink in_index;
  int64_t replays_until = 0;       // the revision at its creation, if it has never been synced
  bool is_paced = false;           // by a limit of its client
  bool is_underestimated = false;  // one read of the first lane was not enough
  bool needs_pieces = false;       // its next revision is a LargeRevision
  bool has_met_damage = false;     // in its last read
};
using LagQueue = LinkedList<Lag, &Lag::in_queue>;

// Joins events of one revision, in the form with or without previous values.
EventRef pack(std::span<const EventRef> events, bool previous);

using GroupHook = boost::intrusive::list_base_hook<boost::intrusive::tag<struct GroupTag>>;
using IdHook = boost::intrusive::set_base_hook<boost::intrusive::tag<struct IdTag>,
                                               boost::intrusive::optimize_size<true>>;

// Events that wait to be sent to a watcher. Most have none, and cost a pointer.
class Pending {
 public:
  bool empty() const { return queue_ == nullptr || queue_->events.empty(); }
  void push_back(const EventRef& event, uint64_t size) {
    if (queue_ == nullptr) queue_ = std::make_unique<Queue>();
    queue_->events.push_back(event);
    queue_->bytes += size;
  }
  // Since it was empty.
  uint64_t bytes() const { return queue_ == nullptr ? 0 : queue_->bytes; }
  // REQUIRES: not empty.
  const std::vector<EventRef>& events() const { return queue_->events; }
  // Drops those of `revision` and later ones.
  void take_back(int64_t revision) {
    while (!empty() && queue_->events.back()->revision >= revision) queue_->events.pop_back();
    if (empty()) clear();
  }
  // A delete of a large range makes very many events, and a message of a million pieces would stop the loop.
  // The last ones, if they are many small ones of one revision that were not packed yet.
  std::span<const EventRef> to_pack();
  void pack(EventRef all);  // puts one in place of them
  // The memory serves the next events, unless this was a burst.
  void clear() {
    constexpr size_t kKept = 16;
    if (queue_ == nullptr) return;
    queue_->events.clear();
    queue_->packed = 0;
    queue_->bytes = 0;
    if (queue_->events.capacity() > kKept) queue_.reset();
  }

 private:
  struct Queue {
    std::vector<EventRef> events;
    size_t packed = 0;  // so many of them are not looked at again
    uint64_t bytes = 0;
  };
  std::unique_ptr<Queue> queue_;
};

// Whether one response may have several revisions. Some clients read only the first event of each.
enum class Joining : uint8_t {
  kNever,   // the client keeps up
  kIfMany,  // its stream was full
  kAlways,  // it has asked for the past
};

// 100,000 of them are a common client: each byte here counts.
// On its group's list; among those of its stream.
struct Watcher : GroupHook, IdHook {
  explicit Watcher(int64_t first_revision) : next_(first_revision) {}

  Stream* stream = nullptr;  // null: it has ended, and the index is about to remove this
  const Group* group = nullptr;
  bool wants_puts = true, wants_deletes = true, previous = false;
  bool fragment : 1 = false, progress : 1 = false;
  bool is_suspended : 1 = false;        // it counts as synced, but gets nothing
  bool is_just_past_event : 1 = false;  // it was sent an event of the revision before next()
  Joining joining = Joining::kNever;    // until it has been sent all that it lacked
  bool quiet = false;                   // nothing was sent since the stream's last progress tick
  bool is_dirty = false;                // in Stream::dirty_
  bool keeps_pending = false;  // it has waited its turn for them, so a full stream does not drop them
  int64_t id = 0;
  int64_t start = 0;         // the revision that it asked for: no progress is reported before; 0: none
  std::unique_ptr<Lag> lag;  // null: synced
  bool has_begun(int64_t revision) const {
    return !is_suspended && start <= revision && next_ <= revision + 1;
  }
  int options() const { return (previous ? 4 : 0) + (wants_puts ? 2 : 0) + (wants_deletes ? 1 : 0); }
  bool synced() const { return lag == nullptr; }
  bool wants(const EncodedEvent& event) const { return event.is_delete ? wants_deletes : wants_puts; }
  uint64_t size_of(const EncodedEvent& event) const {
    return (previous ? event.with_previous : event.plain).size();
  }
  // It reads history that it has asked for, and has not merely fallen behind.
  bool replays() const { return lag != nullptr && next_ <= lag->replays_until; }
  void on_stream_full() { joining = std::max(joining, Joining::kIfMany); }
  // REQUIRES: it has pending events.
  bool joins_revisions() const {
    constexpr size_t kMany = 128;  // etcd queues so many responses for a stream
    return joining == Joining::kAlways || (joining == Joining::kIfMany && pending_.events().size() > kMany);
  }
  // CatchUp has it, in a queue or in a read. Its position must not change then.
  bool is_queued() const { return lag != nullptr && lag->in_queue.is_linked(); }

  // ---- Its position. Each event before next() was sent or is pending. While it is synced, it gets events as
  // they are published, and next() moves only when they are sent.
  int64_t next() const { return next_; }
  const Pending& pending() const { return pending_; }
  void add_event(const EventRef& event) {
    QUORATE_ASSERT(!is_queued() && event->revision >= next_, "no event is sent twice");
    QUORATE_ASSERT(pending_.empty() || event->revision >= pending_.events().back()->revision,
                   "events are in order");
    pending_.push_back(event, size_of(*event));
  }
  // See Pending::to_pack(). `make` turns those events into one.
  template <typename Make>
  void pack_events(Make make) {
    if (const auto many = pending_.to_pack(); !many.empty()) pending_.pack(make(many));
  }
  // It has all of its events before `revision`.
  void advance_to(int64_t revision);
  // The same, and it must read the others from history.
  void fall_behind_at(int64_t revision);
  // Its pending events must be read again. REQUIRES of both: it has some.
  void rewind();
  void mark_sent();
  // Only for a watcher that is about to end.
  void discard_from(int64_t revision) { pending_.take_back(revision); }

 private:
  int64_t next_;
  Pending pending_;
};

struct IdOf {
  using type = int64_t;
  type operator()(const Watcher& w) const { return w.id; }
};
// Most clients have a stream with one: a table of its own would cost more than that one.
using WatchersById =
    boost::intrusive::set<Watcher, boost::intrusive::base_hook<IdHook>, boost::intrusive::key_of_value<IdOf>,
                          boost::intrusive::constant_time_size<false>>;

// Watchers of the same keys.
struct Group {
  explicit Group(KeyRange of) : keys(std::move(of)) {}
  // REQUIRES: it has one.
  bool has_several_watchers() const { return &watchers.front() != &watchers.back(); }
  const KeyRange keys;
  mutable boost::intrusive::list<Watcher, boost::intrusive::base_hook<GroupHook>,
                                 boost::intrusive::constant_time_size<false>>
      watchers;
};

}  // namespace quorate::watch
