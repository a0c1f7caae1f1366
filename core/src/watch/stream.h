// The watchers of one client's call, and their responses.
//
// [loop]
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <unordered_set>
#include <vector>

#include "api/messages.h"
#include "watch/catch_up.h"
#include "watch/large_revision.h"
#include "watch/stream_sink.h"
#include "watch/watcher_index.h"
#include "wire/writer.h"

namespace quorate::watch {

// Writes field 1, the header of a response, with that revision.
using HeaderFn = std::function<void(wire::Writer&, int64_t revision)>;

// One client's Watch call. Destroying it ends its watches.
class Stream {
 public:
  // One for all streams, since there may be very many. It outlives them.
  struct Parts {
    const Runtime& runtime;
    const Options& options;
    HeaderFn header;
    EventSource& source;
    SendRounds& rounds;
    CatchUp& catch_up;
    WatcherIndex& index;
    LargeRevision::Shared& large;
  };
  Stream(const Parts& parts, StreamSink& sink) : parts_(parts), sink_(sink) {}
  ~Stream();
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  // In the middle of a response: it takes no requests before StreamSink::on_idle.
  bool is_busy() const { return large_ != nullptr; }
  // Each responds through the sink. False: the client is over its budget; nothing was sent.
  // A watch from now begins behind `present`, if the store has not reached that revision yet.
  bool create(const api::WatchCreateRequest&, int64_t present = 0);
  void cancel(int64_t id);
  void request_progress();
  // Before the call ends: sends what is pending, and progress to each watcher that may have it, also if it
  // has not asked. Otherwise a watcher of quiet keys would resume at a revision that may be compacted.
  void send_last_progress();
  // Refuses a request for a watch.
  void refuse(std::string_view reason);
  // Shows up to `count` watchers, from the id `first` on, with etcd's conventions for their keys. Returns the
  // id of the next one.
  using Visitor = std::function<void(int64_t id, std::string_view key, std::string_view range_end)>;
  std::optional<int64_t> visit(int64_t first, size_t count, const Visitor& visitor) const;
  // Ends a watcher without sending what is pending for it. REQUIRES: it exists, and !is_busy().
  void revoke(int64_t id, std::string_view reason);
  // From now on the watcher gets neither events nor progress, and the stream reports no progress. False: it
  // is in the middle of a response. REQUIRES of both: it exists.
  bool suspend(int64_t id);
  // It catches up from where it was suspended.
  void resume(int64_t id);
  // The sink can take output again.
  void on_writable();
  // Sends the periodic progress with the next round. Without it, a watcher of quiet keys could not resume
  // after the compaction, although it has missed nothing.
  void on_compaction();

  // ---- For the hub's parts: flow control
  StreamSink& sink() { return sink_; }
  bool is_blocked() const { return blocked_; }
  void block(bool blocked);
  void release_grant_if_idle();
  uint64_t pending_limit() const;
  uint64_t response_limit() const;
  bool may_read_ahead() const;

  // ---- Sending. A watcher is dirty while it has something to send.
  void mark_dirty(Watcher& watcher);
  bool has_dirty() const { return !dirty_.empty(); }
  uint64_t pending_events() const;
  void send_dirty();
  void on_round();

  // ---- Watchers that are behind
  void on_unsynced() { ++unsynced_; }
  void on_synced();
  // Null if none of them has waited in a lane.
  StreamQueues* queues() { return queues_.get(); }
  StreamQueue& queue(size_t lane);
  // Both end the watcher, whose history is lost. REQUIRES: !is_busy().
  void cancel_compacted(Watcher& watcher);
  void cancel_damaged(Watcher& watcher);

  // ---- A large revision
  bool is_sending_large(const Watcher& watcher) const;
  void restart_large() { large_->read(); }
  void begin_long(const Watcher& watcher, uint64_t size, bool more);
  void end_large(int64_t next);

 private:
  void join_round();
  bool full() const { return sink_.queued_bytes() >= buffer_limit(); }
  uint64_t buffer_limit() const;
  void count_sent(uint64_t bytes);
  bool is_taken(int64_t id) const {
    return watchers_.find(id) != watchers_.end() || (compacted_ != nullptr && compacted_->contains(id));
  }
  int64_t choose_id();

  void respond(const api::WatchResponse& response, int64_t min_revision = 0);
  void put_off(bool also_little);
  void rewind(Watcher& watcher);
  void send_events(Watcher& watcher);
  void send_response(const Watcher& watcher, std::span<const EventRef> events, int64_t revision,
                     bool is_fragment);
  void write_head(wire::Writer& out, const Watcher& watcher, int64_t revision, bool is_fragment) const;
  plugin::Buffer head_of_events(const Watcher& watcher, int64_t revision, bool is_fragment) const;
  void start_large(Watcher& watcher);
  void drop(Watcher& watcher);
  void drop_compacted(Watcher& watcher);
  bool may_get_progress(const Watcher& watcher) const;
  void send_early_progress();
  void progress_tick();
  void arm_progress();

  const Parts& parts_;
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
  uint32_t dirty_at_ = 0;    // in the next round, if it is on its list
  uint32_t sent_bytes_ = 0;  // saturates
  bool on_dirty_list_ = false;
  bool is_progress_due_ = false;          // in the next round
  bool blocked_ = false;                  // waits for on_writable
  std::shared_ptr<LargeRevision> large_;  // being sent; the stream is blocked meanwhile
};

}  // namespace quorate::watch
