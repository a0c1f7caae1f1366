// Watches: who is told of which changes. etcd-surface §1.4.
//
// A hash finds the watchers of a single key and an interval tree those of ranges; each event is encoded once
// and shared by all who get it; a stream gets its responses in rounds. Every stream's queue is
// bounded: a watcher whose stream is full, or that starts in the past, is *unsynced*, remembers the next
// revision it needs and reads history from there when it has its turn (catch_up.h). So a slow client costs
// bounded memory and never slows a write.
//
//   publish ─▶ index ─▶ pending of synced watchers ─▶ (end of round) ─▶ responses
//   unsynced ─▶ recent events in memory, else Store::changes ─▶ caught up ─▶ synced
//
// What every watcher is promised: its events come ordered by revision, without gaps and without duplicates,
// all events of one revision in one response (or its fragments). Of a revision that is applied in parts
// nothing leaves before it is published.
//
// The header revision of a response with events is the one up to which the watcher now has everything. So it
// rises from response to response, and a client may resume after it. A watcher that keeps up gets one
// response for each revision, with that revision in its header. Otherwise revisions are joined (see Joining).
// A catch-up of up to half a response is sent as one, as etcd sends it.
//
// [loop]
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string_view>

#include "watch/stream.h"

namespace quorate::watch {

class Hub {
 public:
  Hub(const Runtime& runtime, mvcc::Store& store, const Options& options, HeaderFn header);

  const Stream::Parts& stream_parts() const { return stream_parts_; }

  // The changes of one applied entry, or of a part of one, in order. Lives for the call. Where there are
  // parts, another call follows once their revision is published, whatever it brings.
  void publish(std::span<const mvcc::Event> events);
  // The state is in another store from now on, e.g. a snapshot that was installed; the old one is still
  // there. Every watcher goes on behind the last revision that the old one had published, and reads from
  // history what the new one has beyond that.
  void replace_store(mvcc::Store& store);

  uint64_t watchers() const { return index_.size(); }
  uint64_t unsynced() const { return catch_up_.unsynced(); }
  const Semaphore& large_reads() const { return large_.reads(); }
  uint64_t sent_events() const { return rounds_.sent_events(); }
  uint64_t pending_events() const { return rounds_.pending_events(); }  // that the next round sends
  int64_t lag() const { return catch_up_.lag(); }  // revisions that the slowest watcher has not been given
  // The longest time for which a watcher has been behind without catching up.
  uint64_t lag_ns() const { return catch_up_.lag_ns(); }
  // Calls StreamSink::on_behind for each watcher that has been behind for a second.
  void report_behind() { catch_up_.report_behind(); }
  // For tests, between two tasks of the loop: an invariant that does not hold, or nothing. Visits every
  // watcher.
  std::string_view broken_invariant();

 private:
  void offer(Watcher& watcher, const EventRef& event, const std::function<bool(EncodedEvent&)>& add_previous);

  const Runtime runtime_;
  const Options options_;
  EventSource source_;
  SendRounds rounds_{*runtime_.executor, options_, source_};
  CatchUp catch_up_{runtime_, options_, source_, rounds_};
  WatcherIndex index_{*runtime_.executor, options_, source_, catch_up_};
  LargeRevision::Shared large_{*runtime_.executor, options_, source_, rounds_};
  const Stream::Parts stream_parts_;
};

}  // namespace quorate::watch
