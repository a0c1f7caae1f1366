// Decides when streams send their pending events. The first event after a pause leaves at the end of its loop
// iteration, and those that follow quickly share a round.
//
// [loop] Internal to watch. Borrows its parts.
#pragma once

#include <vector>

#include "runtime/scope.h"
#include "watch/event_source.h"
#include "watch/shared_responses.h"
#include "watch/watcher.h"

namespace quorate::watch {

class SendRounds {
 public:
  SendRounds(Executor& executor, const Options& options, EventSource& source)
      : executor_(executor), options_(options), source_(source) {}

  // Gives the watcher an event for the next round. REQUIRES: forget_packs() follows in this task.
  void add_event(Watcher& watcher, const EventRef& event);
  void forget_packs() { packs_.clear(); }

  // The next round calls Stream::on_round(), unless the returned place is removed first.
  uint32_t add(Stream& stream);
  void remove(uint32_t place) { dirty_[place] = nullptr; }
  void schedule();

  // Streams that wait for their clients.
  uint64_t blocked_streams() const { return blocked_; }
  void count_blocked(bool is_blocked);

  // For putting a message together. It is kept for its memory.
  std::vector<plugin::Buffer>& message() { return message_; }
  SharedResponses& shared_responses() { return shared_responses_; }
  // The responses of one watcher share a packet, and count as one.
  void count_message() { ++messages_in_round_; }
  void count_events(uint64_t count) { sent_events_ += count; }
  uint64_t sent_events() const { return sent_events_; }
  uint64_t pending_events() const;

 private:
  // What was packed for one watcher serves the others that have the same events.
  struct Pack {
    std::vector<EventRef> events;
    bool previous;
    EventRef all;
  };
  void round();

  Executor& executor_;
  const Options& options_;
  EventSource& source_;
  Scope scope_{&executor_};
  std::vector<Stream*> dirty_;  // null: closed meanwhile
  bool round_scheduled_ = false;
  uint64_t next_round_ns_ = 0;  // not before
  uint64_t messages_in_round_ = 0, sent_events_ = 0, blocked_ = 0;
  std::vector<plugin::Buffer> message_;
  std::vector<Pack> packs_;
  SharedResponses shared_responses_;
};

}  // namespace quorate::watch
