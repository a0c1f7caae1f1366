// From applied changes to responses. A stream's own requests: stream.cc.
#include "watch/hub.h"

#include "base/buggify.h"
#include "watch/events.h"

namespace quorate::watch {
namespace {

EventRef encode(const mvcc::Event& event) {
  auto encoded = std::make_shared<EncodedEvent>();
  encoded->revision = event.revision.main;
  encoded->is_delete = event.is_delete;
  encoded->plain = encode_event(event.is_delete, as_text(event.record.view()), {});
  return encoded;
}

}  // namespace

Hub::Hub(const Runtime& runtime, mvcc::Store& store, const Options& options, HeaderFn header)
    : runtime_(runtime),
      options_(options),
      source_(store, options, [this] { catch_up_.on_previous_read(); }),
      stream_parts_{runtime_, options_, std::move(header), source_, rounds_, catch_up_, index_, large_} {}

void Hub::replace_store(mvcc::Store& store) {
  const int64_t published = source_.revision();
  source_.replace_store(store);
  catch_up_.on_previous_read();
  catch_up_.restart();
  index_.for_each([&](Watcher& w) {
    if (w.stream->is_sending_large(w)) w.stream->restart_large();
    if (!w.synced() || w.is_suspended) return;
    w.fall_behind_at(published + 1);
    catch_up_.unsync(w);
  });
  rounds_.schedule();
}

std::string_view Hub::broken_invariant() {
  uint64_t behind = 0;
  std::string_view broken;
  index_.for_each([&](const Watcher& w) {
    if (!w.pending().empty() && !w.is_dirty) broken = "no round will send a watcher's events";
    if (w.is_suspended && (!w.synced() || !w.pending().empty())) broken = "a suspended watcher is served";
    if (w.synced()) return;
    ++behind;
    if (!w.is_queued() && !w.is_dirty && !w.stream->is_sending_large(w))
      broken = "a watcher is behind, and nothing will serve it";
  });
  const bool counts_match = index_.is_consistent() && catch_up_.is_consistent() && behind == unsynced();
  return counts_match ? broken : "the counts of watchers differ from the lists";
}

// ---- Publishing
// ------------------------------------------------------------------------------------------------------

void Hub::publish(std::span<const mvcc::Event> events) {
  mvcc::Store& store = source_.store();
  RecentEvents& recent = source_.recent();
  const bool in_parts = store.in_parts();
  const uint64_t now = events.empty() ? 0 : runtime_.executor->clock().monotonic_ns();
  for (const mvcc::Event& event : events) {
    EventRef encoded;
    bool is_cold = false, needs_previous = false;
    auto add_previous = [&](EncodedEvent& e) {
      if (!event.previous) {
        e.with_previous = e.plain;
        return true;
      }
      mvcc::Record record;
      is_cold = is_cold || !store.hot(*event.previous, &record);
      if (is_cold) return false;
      e.with_previous = encode_event(event.is_delete, as_text(event.record.view()), as_text(record));
      return true;
    };
    index_.match(event.key, [&](Watcher& w) {
      const bool wanted = event.revision.main >= w.next();
      if (!wanted || w.is_suspended || (in_parts && !w.synced())) return;
      if (!encoded) encoded = encode(event);
      if (w.synced()) offer(w, encoded, add_previous);
      needs_previous = needs_previous || (!w.synced() && catch_up_.follows_recent(w) && w.wants(*encoded));
    });
    if (in_parts) continue;
    if (!encoded) encoded = encode(event);
    if (needs_previous && encoded->with_previous.empty() && !add_previous(*encoded))
      recent.add_cold(std::move(encoded), event, now);
    else
      recent.add(std::move(encoded), event.key, now);
    catch_up_.forget_old(now);
  }
  rounds_.forget_packs();
  recent.read_previous(store);
  if (in_parts && !events.empty()) {
    source_.forget_recent();  // it would be too much
    catch_up_.on_previous_read();
  }
  if (!source_.release()) return;
  rounds_.schedule();
  catch_up_.schedule();
}

// Gives a synced watcher one event, or lets it fall behind.
void Hub::offer(Watcher& w, const EventRef& event, const std::function<bool(EncodedEvent&)>& add_previous) {
  if (!w.wants(*event)) return;
  // An event above Options::pending_bytes is only ever sent in pieces, from history. Another member may have
  // accepted a value that exceeds the memory budget of this member's connections.
  const bool fits = !w.stream->is_blocked() && w.pending().bytes() <= w.stream->pending_limit() &&
                    !buggify("watch: a watcher falls behind") &&
                    (!w.previous || !event->with_previous.empty() || add_previous(*event)) &&
                    w.size_of(*event) <= options_.pending_bytes;
  if (fits) return rounds_.add_event(w, event);
  if (w.stream->is_blocked()) w.on_stream_full();
  w.fall_behind_at(event->revision);
  catch_up_.unsync(w);
}

}  // namespace quorate::watch
