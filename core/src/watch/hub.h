// Watches: who is told of which changes. etcd-surface §1.4.
//
// A hash finds the watchers of a single key and an interval tree those of ranges; each event is encoded once
// and shared by all who get it; a stream gets one response per watcher and round. Every stream's queue is
// bounded: a watcher whose stream is full, or that starts in the past, is *unsynced*, remembers the next
// revision it needs and reads history from there when it has its turn (catch_up.h). So a slow client costs
// bounded memory and never slows a write.
//
//   publish ─▶ index ─▶ pending of synced watchers ─▶ (end of round) ─▶ one response each
//   unsynced ─▶ recent events in memory, else Store::changes ─▶ caught up ─▶ synced
//
// What every watcher is promised: its events come ordered by revision, without gaps and without duplicates,
// all events of one revision in one response (or its fragments). Of a revision that is applied in parts
// nothing leaves before it is published.
//
// The header revision of a response with events is the one up to which the watcher now has everything. So it
// rises from response to response, and a client may resume after it. It is the store's revision unless the
// watcher is still behind. A catch-up of up to half a response is sent as one, as etcd sends it.
//
// [loop]
#pragma once

#include <boost/intrusive/list.hpp>
#include <boost/intrusive/set.hpp>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <unordered_set>
#include <vector>

#include "api/messages.h"
#include "base/block_pool.h"
#include "mvcc/store.h"
#include "quorate/runtime.h"
#include "runtime/turns.h"
#include "watch/catch_up.h"
#include "watch/interval_tree.h"
#include "watch/kept_parts.h"
#include "watch/recent_events.h"
#include "wire/writer.h"

namespace quorate::watch {

// A response of this size needs no share of the budget of all connections.
inline constexpr uint64_t kSmallResponseBytes = 64u << 10;

struct Options {
  uint64_t progress_interval_ns = 600'000'000'000;
  uint64_t max_response_bytes = 2u << 20;     // larger ones are split where the watcher asked for fragments
  uint64_t stream_buffer_bytes = 512u << 10;  // queued per stream; beyond, its watchers fall behind
  uint64_t pending_bytes = 4u << 20;  // kept for a watcher; a revision that is larger is sent bit by bit
  // Between two rounds of sending: so long per message that the last one sent, at most the second. A change
  // that few watch is sent at once; what many watch in quick succession travels together, since each message
  // and each packet costs more than what it carries.
  uint64_t round_ns_per_message = 10'000;  // about the cost of a message in a packet of its own
  uint64_t round_ns_max = 5'000'000;
  // Events kept in memory for watchers that are a little behind, so many bytes and so long. Each of them
  // keeps a page of the allocator's, wherever it was made: also among 100,000 watchers that are gone.
  uint64_t recent_bytes = 4u << 20;
  uint64_t held_recent_bytes = 16u << 20;  // instead, while a watcher of previous values needs them
  uint64_t recent_ns = 5'000'000'000;
  // So many looks at those events, by all watchers together, in so long: some ms of CPU.
  uint64_t recent_looks = 100'000;
  uint64_t recent_looks_ns = 50'000'000;
  // What all clients together may watch with keys of more than a kilobyte: bytes beyond that one.
  uint64_t long_keys_bytes = 4u << 20;
  // The node's counter for InPieces.
  std::shared_ptr<uint64_t> piecewise_responses = std::make_shared<uint64_t>();
};

// Where a stream's responses go: a call.
class StreamSink {
 public:
  virtual void send(plugin::View<plugin::Buffer> message) = 0;
  virtual uint64_t queued_bytes() = 0;
  // Whether the client may be given so much more, beside what it has to read on other streams. False:
  // Stream::on_writable follows when it may.
  virtual bool has_room(uint64_t bytes) = 0;
  // After such a wait the memory is reserved for the stream. It has no use for the rest now.
  virtual void release_grant() {}
  // Whether there is memory for small responses and for pieces now, but not for a response of `bytes`.
  virtual bool takes_only_pieces(uint64_t bytes) = 0;
  // Whether a message of that size may begin. False: Stream::on_writable follows when it may, or the stream
  // ends because it never can.
  virtual bool may_begin(uint64_t size) = 0;
  // One message of that size, whose bytes follow in pieces. Until all of them have come nothing else is sent.
  virtual void begin(uint64_t size) = 0;
  virtual void piece(const plugin::Buffer& bytes) = 0;
  // Ends the stream, in the middle of such a message.
  virtual void fail(std::string_view why) = 0;
  // The stream is not busy any more.
  virtual void on_idle() = 0;
  // Memory that the stream's watchers take. False: over the client's budget.
  virtual bool charge(int64_t bytes) = 0;
  // Whether the client's limits allow history now. If so, `bytes` of it are charged.
  virtual bool may_replay(uint64_t /*bytes*/) { return true; }
  // How much history they allow in one response. A larger revision comes alone.
  virtual uint64_t max_replay_bytes() { return UINT64_MAX; }
  // For counting, with the first key that the watcher watches. None of them may end the stream. `is_only`:
  // the stream has no other watcher. `past_revisions`: it has to read so much history.
  virtual void on_watch_opened(std::string_view key, bool is_only, uint64_t past_revisions) = 0;
  virtual void on_watch_closed(std::string_view key) = 0;
  // The stream ends, and on_watch_closed() does not follow for its last `count` watchers. The result, unless
  // it is empty, gets their keys later. It must work without the sink.
  using OnClosed = std::function<void(std::string_view key)>;
  virtual OnClosed on_watches_closed(uint64_t /*count*/) { return {}; }
  virtual void on_events(std::string_view key, uint64_t count, uint64_t bytes) = 0;
  virtual void on_behind(std::string_view key) = 0;  // see Hub::report_behind

 protected:
  ~StreamSink() = default;
};

class Hub;
class LargeRevision;

// One client's Watch call. Made by Hub::open; destroying it ends its watches.
class Stream {
 public:
  Stream(Hub& hub, StreamSink& sink) : hub_(hub), sink_(sink) {}
  ~Stream();
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  // In the middle of a response: it takes no requests before StreamSink::on_idle.
  bool is_busy() const { return large_ != nullptr; }
  // Each answers through the sink. False: the client is over its budget; nothing was answered.
  // A watch from now begins behind `present`, if the store has not reached that revision yet.
  bool create(const api::WatchCreateRequest&, int64_t present = 0);
  void cancel(int64_t id);
  void request_progress();
  // Answers a request for a watch with a refusal.
  void refuse(std::string_view reason);
  // Shows up to `count` watchers, from the id `first` on, with etcd's conventions for their keys. Returns the
  // id of the next one.
  using Visitor = std::function<void(int64_t id, std::string_view key, std::string_view range_end)>;
  std::optional<int64_t> visit(int64_t first, size_t count, const Visitor& visitor) const;
  // Ends a watcher without sending what is pending for it. REQUIRES: it exists, and !is_busy().
  void revoke(int64_t id, std::string_view reason);
  // The sink has room again.
  void on_writable();

 private:
  friend class CatchUp;
  friend class Hub;
  friend class LargeRevision;
  bool full() const { return sink_.queued_bytes() >= buffer_limit(); }
  uint64_t buffer_limit() const;
  uint64_t pending_limit() const;
  uint64_t response_limit() const;
  bool is_sending_large(const Watcher& watcher) const;
  bool may_read_ahead() const;
  void count_sent(uint64_t bytes);
  bool is_taken(int64_t id) const {
    return watchers_.find(id) != watchers_.end() || (compacted_ != nullptr && compacted_->contains(id));
  }
  int64_t choose_id();

  void respond(const api::WatchResponse& response, int64_t min_revision = 0);
  void block(bool blocked);
  void release_grant_if_idle();
  void send_dirty();
  void put_off(bool also_little);
  void rewind(Watcher& watcher);
  void send_events(Watcher& watcher);
  plugin::Buffer head_of_events(const Watcher& watcher, int64_t revision, bool more);
  void start_large(Watcher& watcher);
  void begin_long(const Watcher& watcher, uint64_t size, bool more);
  void end_large(int64_t next);
  void drop(Watcher& watcher);
  void drop_compacted(Watcher& watcher);
  void progress_tick();
  void arm_progress();

  Hub& hub_;
  StreamSink& sink_;
  WatchersById watchers_;  // owned
  // Ended by a compaction. The client cancels them as well, perhaps after it made others: their ids stay
  // taken. Null: none.
  std::unique_ptr<std::unordered_set<int64_t>> compacted_;
  std::vector<Watcher*> dirty_;  // have pending events
  int64_t next_id_ = 0;
  std::unique_ptr<StreamQueues> queues_;  // only while a watcher is unsynced
  TimerId progress_timer_ = 0;
  uint32_t unsynced_ = 0;
  uint32_t dirty_at_ = 0;    // in Hub::dirty_, if it is on that list
  uint32_t sent_bytes_ = 0;  // saturates
  bool on_dirty_list_ = false;
  bool blocked_ = false;                  // waits for on_writable
  std::shared_ptr<LargeRevision> large_;  // being sent; the stream is blocked meanwhile
};

class Hub {
 public:
  // Writes field 1, the header of a response, with that revision.
  using HeaderFn = std::function<void(wire::Writer&, int64_t revision)>;
  Hub(const Runtime& runtime, mvcc::Store& store, const Options& options, HeaderFn header);
  ~Hub();

  // The changes of one applied entry, or of a part of one, in order. Lives for the call. Where there are
  // parts, another call follows once their revision is published, whatever it brings.
  void publish(std::span<const mvcc::Event> events);
  // The state is in another store from now on, e.g. a snapshot that was installed; the old one is still
  // there. Every watcher goes on behind the last revision that the old one had published, and reads from
  // history what the new one has beyond that.
  void replace_store(mvcc::Store& store);

  uint64_t watchers() const { return watcher_count_; }
  uint64_t unsynced() const { return unsynced_count_; }
  const Turns& large_reads() const { return *large_reads_; }
  uint64_t sent_events() const { return sent_events_; }
  uint64_t pending_events() const;  // that the next round sends
  int64_t lag() const;              // revisions that the slowest watcher has not been given
  uint64_t lag_ns() const;  // the longest time for which a watcher has been behind without catching up
  // Calls StreamSink::on_behind for each watcher that has been behind for a second.
  void report_behind();
  // For tests, between two tasks of the loop: an invariant that does not hold, or nothing. Visits every
  // watcher.
  std::string_view broken_invariant();

 private:
  friend class CatchUp;
  friend class LargeRevision;
  friend class Stream;

  uint64_t now_ns() const { return runtime_.executor->clock().monotonic_ns(); }
  const Group& group_of(const api::Interval& interval);
  bool has_room_for(const api::Interval& interval) const;
  void add(Watcher& watcher, const api::Interval& interval);
  void remove(Watcher& watcher);
  void free(Watcher* watcher);
  // Removing a watcher of a range takes microseconds, so those of a large stream go in slices.
  static constexpr uint32_t kRemovalsPerTurn = 256;
  void remove_later(WatchersById watchers, StreamSink::OnClosed on_closed);
  void remove_ended(uint32_t most);
  void schedule_removals();
  void unsync(Watcher& watcher);
  void sync(Watcher& watcher);

  template <typename Visit>
  void match(std::string_view key, Visit&& visit);
  void offer(Watcher& watcher, const EventRef& event, const std::function<bool(EncodedEvent&)>& add_previous);
  void owe(Watcher& watcher, const EventRef& event);
  void mark_dirty(Watcher& watcher);
  void mark_dirty(Stream& stream);
  // Whether previous values are read for it as their events are published.
  bool follows_recent(const Watcher& w) const { return w.previous && w.next() >= recent_.from(); }
  void forget_old(uint64_t now_ns);
  void forget_recent();
  // The first revision of which every event is still to come.
  int64_t next_whole() const { return store_->revision() + (store_->in_parts() ? 2 : 1); }
  // Whether sending and catching up must wait for the end of an entry; they go on by themselves then.
  bool held_back() { return held_back_ = store_->in_parts(); }
  void schedule_round();
  void round();

  void cancel_compacted(Watcher& watcher);

  const Runtime runtime_;
  mvcc::Store* store_;
  const Options options_;
  HeaderFn header_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);

  // The hash of a point's group, and whether two are the same; its key stands for it, too.
  struct ByKey {
    using is_transparent = void;
    static std::string_view key(std::string_view key) { return key; }
    static std::string_view key(const Group& group) { return group.keys.begin(); }
    size_t operator()(const auto& a) const { return std::hash<std::string_view>()(key(a)); }
    bool operator()(const auto& a, const auto& b) const { return key(a) == key(b); }
  };
  BlockPool watcher_memory_, point_memory_;  // first: what is in them goes before
  std::unordered_set<Group, ByKey, ByKey, PoolAllocator<Group>> points_{PoolAllocator<Group>(&point_memory_)};
  IntervalTree<Group> ranges_;
  struct Ended {
    WatchersById watchers;  // owned; never empty
    StreamSink::OnClosed on_closed;
  };
  std::list<Ended> ended_;
  bool removals_scheduled_ = false;
  uint64_t watcher_count_ = 0;
  uint64_t long_keys_bytes_ = 0;
  LinkedList<Lag, &Lag::in_hub> unsynced_;
  uint64_t unsynced_count_ = 0;
  CatchUp catch_up_{*this};
  const std::shared_ptr<Turns> large_reads_;  // of large revisions, whose parts may have megabytes
  uint64_t blocked_ = 0;                      // streams
  std::vector<Stream*> dirty_;
  bool round_scheduled_ = false;
  bool held_back_ = false;
  uint64_t next_round_ns_ = 0;  // not before
  uint64_t messages_in_round_ = 0;
  uint64_t sent_events_ = 0;
  std::vector<plugin::Buffer> message_;  // being put together; kept for its memory

  RecentEvents recent_;
  uint64_t next_hold_check_ns_ = 0;

  // What was packed for one watcher serves others who watch the same; while events are handed out.
  struct Pack {
    std::vector<EventRef> events;
    bool previous;
    EventRef all;
  };
  std::vector<Pack> packs_;

  KeptParts kept_parts_;
};

}  // namespace quorate::watch
