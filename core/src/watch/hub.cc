// From applied changes to responses. A stream's own requests: stream.cc.
#include "watch/hub.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "base/mutant.h"
#include "watch/events.h"
#include "watch/large_revision.h"

namespace quorate::watch {
namespace {

constexpr uint32_t kLargeReads = 2;  // at a time

EventRef encode(const mvcc::Event& event) {
  auto encoded = std::make_shared<EncodedEvent>();
  encoded->revision = event.revision.main;
  encoded->is_delete = event.is_delete;
  encoded->plain = encode_event(event.is_delete, text_of(event.record.view()), {});
  return encoded;
}

// Of the bytes of a range those that most have not.
uint64_t long_part(uint64_t bytes) {
  constexpr uint64_t kUsual = 1024;
  return std::max(bytes, kUsual) - kUsual;
}

}  // namespace

Hub::Hub(const Runtime& runtime, mvcc::Store& store, const Options& options, HeaderFn header)
    : runtime_(runtime),
      store_(&store),
      options_(options),
      header_(std::move(header)),
      large_reads_(std::make_shared<Turns>(runtime.executor, kLargeReads)),
      recent_({options.recent_bytes, options.held_recent_bytes, options.recent_ns}, store.revision() + 1,
              [this] { catch_up_.on_previous_read(); }) {
  store_->collect_events(false);
}

Hub::~Hub() {
  *alive_ = false;
  large_reads_->forget();
  for (Ended& ended : ended_) {
    ended.watchers.clear_and_dispose([this](Watcher* watcher) {
      watcher->group->watchers.erase(watcher->group->watchers.iterator_to(*watcher));
      free(watcher);
    });
  }
}

// ---- The index
// -------------------------------------------------------------------------------------------------------

const Group& Hub::group_of(const api::Interval& interval) {
  if (!interval.is_point()) return ranges_[KeyRange(interval)];
  return *points_.emplace(KeyRange(interval)).first;
}

// A client's own limit is no help against a crowd, each of whom holds a little less.
bool Hub::has_room_for(const api::Interval& interval) const {
  const uint64_t more = long_part(KeyRange::bytes_of(interval));
  return more == 0 || long_keys_bytes_ + more <= options_.long_keys_bytes;
}

void Hub::add(Watcher& watcher, const api::Interval& interval) {
  remove_ended(1);  // clients that keep reconnecting must not outrun the removals
  const Group& group = group_of(interval);
  if (group.watchers.empty()) long_keys_bytes_ += long_part(group.keys.bytes());
  watcher.group = &group;
  group.watchers.push_back(watcher);
  if (++watcher_count_ > 1) return;
  store_->collect_events(true);
  recent_.reset(next_whole());
}

void Hub::remove(Watcher& watcher) {
  const Group& group = *watcher.group;
  group.watchers.erase(group.watchers.iterator_to(watcher));
  if (--watcher_count_ == 0) {
    store_->collect_events(false);
    recent_.reset(next_whole());
  }
  forget_old(now_ns());
  if (!watcher.synced()) sync(watcher);
  if (!group.watchers.empty()) return;
  if (!QUORATE_MUTANT(183)) catch_up_.on_group_ended(group);
  long_keys_bytes_ -= long_part(group.keys.bytes());
  if (!group.keys.is_point()) return ranges_.erase(group.keys);
  points_.erase(points_.find(group));
  // A table keeps the size that it had once.
  constexpr size_t kLarge = 4096;
  if (points_.bucket_count() > kLarge && points_.size() < points_.bucket_count() / 8) points_.rehash(0);
}

void Hub::free(Watcher* watcher) {
  watcher->~Watcher();
  watcher_memory_.give(watcher, sizeof(Watcher));
}

void Hub::remove_later(WatchersById watchers, StreamSink::OnClosed on_closed) {
  ended_.push_back({std::move(watchers), std::move(on_closed)});
  schedule_removals();
}

void Hub::remove_ended(uint32_t most) {
  for (; most != 0 && !ended_.empty(); --most) {
    Ended& ended = ended_.front();
    Watcher& watcher = *ended.watchers.begin();
    ended.watchers.erase(ended.watchers.begin());
    if (ended.on_closed) ended.on_closed(watcher.group->keys.begin());
    remove(watcher);
    free(&watcher);
    if (ended.watchers.empty()) ended_.pop_front();
  }
}

void Hub::schedule_removals() {
  if (ended_.empty() || std::exchange(removals_scheduled_, true)) return;
  runtime_.executor->post([this, alive = alive_] {
    if (!*alive) return;
    removals_scheduled_ = false;
    remove_ended(kRemovalsPerTurn);
    schedule_removals();
  });
}

// A watcher with pending events is queued once they are sent.
void Hub::unsync(Watcher& watcher) {
  if (watcher.synced()) {
    watcher.lag = std::make_unique<Lag>(watcher, now_ns());
    unsynced_.push_back(*watcher.lag);
    ++unsynced_count_;
    ++watcher.stream->unsynced_;
  }
  if (follows_recent(watcher)) recent_.hold_from(std::min(recent_.held_from(), watcher.next()));
  if (watcher.pending().empty()) catch_up_.add(watcher);
}

void Hub::sync(Watcher& watcher) {
  if (watcher.synced()) return;
  watcher.lag = nullptr;
  --unsynced_count_;
  if (--watcher.stream->unsynced_ == 0) watcher.stream->queues_ = nullptr;
}

template <typename Visit>
void Hub::match(std::string_view key, Visit&& visit) {
  if (!points_.empty()) {
    if (auto at = points_.find(key); at != points_.end()) {
      for (Watcher& w : at->watchers) visit(w);
    }
  }
  ranges_.find(key, [&](Group& group) {
    for (Watcher& w : group.watchers) visit(w);
  });
}

void Hub::replace_store(mvcc::Store& store) {
  const int64_t published = store_->revision();
  held_back_ = false;
  store_ = &store;
  store_->collect_events(watcher_count_ != 0);
  forget_recent();
  catch_up_.restart();
  auto resume = [&](const Group& group) {
    for (Watcher& w : group.watchers) {
      if (w.stream == nullptr) continue;
      if (w.stream->is_sending_large(w)) w.stream->large_->read();
      if (!w.synced() || QUORATE_MUTANT(20)) continue;
      w.fall_behind_at(published + 1);
      unsync(w);
    }
  };
  for (const Group& group : points_) resume(group);
  ranges_.for_each(resume);
  schedule_round();
}

std::string_view Hub::broken_invariant() {
  uint64_t all = 0, behind = 0;
  std::string_view broken;
  auto check = [&](const Group& group) {
    if (group.watchers.empty()) broken = "a group has no watcher";
    for (const Watcher& w : group.watchers) {
      ++all;
      if (!w.pending().empty() && !w.is_dirty) broken = "no round will send a watcher's events";
      if (w.synced()) continue;
      ++behind;
      if (!w.is_queued() && !w.is_dirty && !w.stream->is_sending_large(w))
        broken = "a watcher is behind, and nothing will serve it";
    }
  };
  for (const Group& group : points_) check(group);
  ranges_.for_each(check);
  const bool counts_match = all == watcher_count_ && behind == unsynced_count_ && behind == unsynced_.size();
  return counts_match ? broken : "the counts of watchers differ from the lists";
}

// ---- Publishing
// ------------------------------------------------------------------------------------------------------

void Hub::publish(std::span<const mvcc::Event> events) {
  const bool in_parts = store_->in_parts();
  const uint64_t now = events.empty() ? 0 : now_ns();
  for (const mvcc::Event& event : events) {
    EventRef encoded;
    bool is_cold = false, needs_previous = false;
    auto add_previous = [&](EncodedEvent& e) {
      if (!event.previous) {
        e.with_previous = e.plain;
        return true;
      }
      mvcc::Record record;
      is_cold = is_cold || !store_->hot(*event.previous, &record);
      if (is_cold) return false;
      e.with_previous = encode_event(event.is_delete, text_of(event.record.view()), text_of(record));
      return true;
    };
    match(event.key, [&](Watcher& w) {
      const bool wanted = event.revision.main >= w.next() || QUORATE_MUTANT(44);
      if (w.stream == nullptr || !wanted || (in_parts && !w.synced())) return;
      if (!encoded) encoded = encode(event);
      if (w.synced()) offer(w, encoded, add_previous);
      needs_previous = needs_previous || (!w.synced() && follows_recent(w) && w.wants(*encoded));
    });
    if (in_parts) continue;
    if (!encoded) encoded = encode(event);
    if (needs_previous && encoded->with_previous.empty() && !add_previous(*encoded))
      recent_.add_cold(std::move(encoded), event, now);
    else
      recent_.add(std::move(encoded), event.key, now);
    forget_old(now);
  }
  packs_.clear();
  recent_.read_previous(*store_);
  if (in_parts && !events.empty()) forget_recent();  // it would be too much
  if (!held_back_ || held_back()) return;
  schedule_round();
  catch_up_.schedule();
}

void Hub::forget_recent() {
  recent_.reset(next_whole());
  catch_up_.on_previous_read();
}

// Gives a synced watcher one event, or lets it fall behind.
void Hub::offer(Watcher& w, const EventRef& event, const std::function<bool(EncodedEvent&)>& add_previous) {
  if (!w.wants(*event)) return;
  // An event above Options::pending_bytes is only ever sent in pieces, from history. Another member may have
  // accepted a value that exceeds the memory budget of this member's connections.
  const bool fits = !w.stream->blocked_ && w.pending().bytes() <= w.stream->pending_limit() &&
                    !buggify("watch: a watcher falls behind") &&
                    (!w.previous || !event->with_previous.empty() || add_previous(*event)) &&
                    w.size_of(*event) <= options_.pending_bytes;
  if (fits) return owe(w, event);
  if (QUORATE_MUTANT(49)) return;
  w.fall_behind_at(event->revision);
  unsync(w);
}

void Hub::owe(Watcher& w, const EventRef& event) {
  const bool first = w.pending().empty();
  w.add_event(event);
  w.pack_events([&](std::span<const EventRef> many) {
    auto same = std::find_if(packs_.begin(), packs_.end(), [&](const Pack& pack) {
      return pack.previous == w.previous &&
             std::equal(many.begin(), many.end(), pack.events.begin(), pack.events.end());
    });
    if (same == packs_.end()) {
      packs_.push_back({{many.begin(), many.end()}, w.previous, pack(many, w.previous)});
      same = packs_.end() - 1;
    }
    return same->all;
  });
  if (first) mark_dirty(w);
}

uint64_t Hub::pending_events() const {
  uint64_t count = 0;
  for (const Stream* stream : dirty_) {
    if (stream == nullptr) continue;
    for (const Watcher* w : stream->dirty_) {
      if (w == nullptr || w->pending().empty()) continue;
      for (const EventRef& event : w->pending().events()) count += event->count;
    }
  }
  return count;
}

int64_t Hub::lag() const {
  int64_t lag = 0;
  for (const Lag& l : unsynced_) lag = std::max(lag, store_->revision() + 1 - l.watcher.next());
  return lag;
}

uint64_t Hub::lag_ns() const {
  const uint64_t now = now_ns();
  uint64_t since = now;
  for (const Lag& lag : unsynced_) since = std::min(since, lag.since_ns);
  return now - since;
}

void Hub::report_behind() {
  constexpr uint64_t kBehindNs = 1'000'000'000;
  const uint64_t now = now_ns();
  for (const Lag& lag : unsynced_) {
    if (now - lag.since_ns >= kBehindNs) lag.watcher.stream->sink_.on_behind(lag.watcher.group->keys.begin());
  }
}

void Hub::mark_dirty(Watcher& w) {
  if (!std::exchange(w.is_dirty, true)) w.stream->dirty_.push_back(&w);
  mark_dirty(*w.stream);
}

void Hub::mark_dirty(Stream& stream) {
  if (!stream.on_dirty_list_) {
    stream.on_dirty_list_ = true;
    stream.dirty_at_ = static_cast<uint32_t>(dirty_.size());
    dirty_.push_back(&stream);
  }
  schedule_round();
}

void Hub::forget_old(uint64_t now) {
  constexpr uint64_t kHoldCheckNs = 100'000'000;  // a check visits every watcher that is behind
  if (recent_.exceeds_limit() && now >= next_hold_check_ns_) {
    next_hold_check_ns_ = now + kHoldCheckNs;
    int64_t needed = INT64_MAX;
    for (const Lag& lag : unsynced_) {
      if (follows_recent(lag.watcher)) needed = std::min(needed, lag.watcher.next());
    }
    recent_.hold_from(needed);
  }
  recent_.forget_old(now);
}

// The first event after a pause is sent at the end of this turn; those that follow quickly share a round.
void Hub::schedule_round() {
  if (round_scheduled_) return;
  round_scheduled_ = true;
  if (buggify("watch: a late round"))
    next_round_ns_ = runtime_.executor->clock().monotonic_ns() + options_.round_ns_max;
  auto run = [this, alive = alive_] {
    if (*alive) round();
  };
  if (runtime_.executor->clock().monotonic_ns() >= next_round_ns_) {
    runtime_.executor->defer(run);
  } else {
    runtime_.executor->at(next_round_ns_, run);
  }
}

void Hub::round() {
  round_scheduled_ = false;
  if (held_back()) return;
  messages_in_round_ = 0;
  for (size_t i = 0; i < dirty_.size(); ++i) {
    Stream* const stream = std::exchange(dirty_[i], nullptr);
    if (stream == nullptr) continue;  // closed meanwhile
    stream->on_dirty_list_ = false;
    stream->send_dirty();
  }
  dirty_ = std::vector<Stream*>();
  next_round_ns_ = runtime_.executor->clock().monotonic_ns() +
                   std::min(messages_in_round_ * options_.round_ns_per_message, options_.round_ns_max);
}

// ---- Catching up
// -----------------------------------------------------------------------------------------------------

void Hub::cancel_compacted(Watcher& w) {
  Stream& stream = *w.stream;
  wire::Writer out;
  header_(out, 0);
  out.varint_field(2, static_cast<uint64_t>(w.id));
  out.varint_field(4, 1);
  out.varint_field(5, static_cast<uint64_t>(store_->compacted()));
  stream.drop_compacted(w);
  plugin::Buffer message = out.take();
  stream.sink_.send({&message, 1});
}

}  // namespace quorate::watch
