// Decides which of the watchers that are behind is served next (ADR 30).
//
// A watcher waits in one of three lanes, by the bytes that it still needs. Each lane has reads of its own, so
// a short replay never queues behind a long one. Within a lane the streams take turns, and within a stream
// its watchers do. A turn yields at most one response.
//
// [loop] Internal to watch. Borrows its parts, and outlives every stream.
#pragma once

#include <array>
#include <boost/intrusive/list.hpp>
#include <boost/intrusive/set.hpp>
#include <cstdint>
#include <memory>
#include <tuple>
#include <vector>

#include "watch/kept_reads.h"
#include "watch/send_rounds.h"

namespace quorate::watch {

class Replay;

// The last lane is for paced replays, so that they hold up no other watcher of their stream.
inline constexpr size_t kCatchUpLanes = 4;

// The watchers of one stream that wait in one lane.
struct StreamQueue {
  Link in_lane;
  LagQueue watchers;
  // The client has read since this queue's last turn. It gets a turn even if the stream's other watchers have
  // filled the stream again.
  bool has_credit = false;
};
using StreamQueues = std::array<StreamQueue, kCatchUpLanes>;

class CatchUp {
 public:
  CatchUp(const Runtime& runtime, const Options& options, EventSource& source, SendRounds& rounds);

  // The watcher is behind from now on. It is queued once it has nothing pending.
  void unsync(Watcher& watcher);
  // It needs no history any more.
  void sync(Watcher& watcher);
  // Whether previous values are read for it as their events are published.
  bool follows_recent(const Watcher& w) const { return w.previous && w.next() >= source_.recent().from(); }
  // Trims the recent events, as far as such watchers allow.
  void forget_old(uint64_t now_ns);

  // ---- See the hub's methods of these names.
  uint64_t unsynced() const { return unsynced_count_; }
  int64_t lag() const;
  uint64_t lag_ns() const;
  void report_behind();
  // Whether the count equals the list.
  bool is_consistent() const { return unsynced_count_ == unsynced_.size(); }

  // Queues a watcher that is behind and has nothing pending. Its `next` must not change while it is queued.
  void add(Watcher& watcher);
  // The stream's client has read.
  void resume(Stream& stream);
  // Some recent events no longer wait for their previous values.
  void on_previous_read();
  void on_group_ended(const Group& group) { kept_.forget(reinterpret_cast<uintptr_t>(&group)); }
  // Abandons the reads under way, because the store was replaced.
  void restart();
  // Serves the queues in a later loop iteration.
  void schedule();

 private:
  struct Read;
  struct Lane {
    LinkedList<StreamQueue, &StreamQueue::in_lane> streams;
    std::vector<std::shared_ptr<Read>> reads;
    uint64_t load = 0;  // of `reads`, and of what was served from memory in this loop iteration
  };
  struct PositionOf {
    using type = Position;
    Position operator()(const Lag& lag) const;
  };

  uint64_t now_ns() const { return runtime_.executor->clock().monotonic_ns(); }
  void run();
  void serve(Lane& lane);
  uint64_t settle_or_estimate(Watcher& watcher);
  bool serve_from_recent(Watcher& watcher);
  Lane& lane_for(const Lag& lag, uint64_t estimate);
  uint64_t load_of_read(const Lane& lane, uint64_t estimate) const;
  void enqueue(Lag& lag, Lane& lane);
  bool share_read(Lag& lag, Lane& lane, uint64_t estimate);
  void start_read(Lag& lag, Lane& lane, uint64_t estimate);
  void finish_read(Read& read);
  std::vector<Watcher*> find_sharers(const FinishedRead& read);
  void deliver(const FinishedRead& read, Watcher& watcher, bool is_its_turn);
  void pace(StreamQueue& queue);
  void on_damaged_history(Read& read);
  void retry_later(LagQueue& watchers);

  const Runtime& runtime_;
  const Options& options_;
  EventSource& source_;
  SendRounds& rounds_;
  Scope scope_{runtime_.executor};
  LinkedList<Lag, &Lag::in_unsynced> unsynced_;
  uint64_t unsynced_count_ = 0;
  uint64_t next_hold_check_ns_ = 0;
  KeptReads kept_;
  LagQueue arrivals_;                                     // have no lane yet
  LagQueue await_previous_;                               // wait for on_previous_read()
  LagQueue failed_;                                       // wait for retry_later()'s timer
  LinkedList<StreamQueue, &StreamQueue::in_lane> paced_;  // wait for pace()'s timer
  std::array<Lane, kCatchUpLanes> lanes_;
  boost::intrusive::multiset<Lag, boost::intrusive::member_hook<Lag, Lag::IndexLink, &Lag::in_index>,
                             boost::intrusive::key_of_value<PositionOf>,
                             boost::intrusive::constant_time_size<false>>
      waiting_;         // in any lane
  uint64_t looks_ = 0;  // at recent events, that are left until next_looks_ns_
  uint64_t next_looks_ns_ = 0;
  bool is_scheduled_ = false;
};

}  // namespace quorate::watch
