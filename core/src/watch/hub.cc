// From applied changes to responses; and watchers that are behind. A stream's own requests: stream.cc.
#include "watch/hub.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "base/mutant.h"
#include "telemetry/log.h"
#include "watch/events.h"
#include "watch/large_revision.h"

namespace quorate::watch {
namespace {

constexpr uint32_t kLargeReads = 2;         // at a time
constexpr uint64_t kLargeEventsFactor = 6;  // of Options::history_bytes

// A KiB on average.
bool has_large_events(const mvcc::Store::History& history) {
  uint64_t bytes = 0;
  for (const mvcc::Event& event : history.events) bytes += event.record.size();
  return bytes > history.events.size() * 1024;
}

EventRef encode(const mvcc::Event& event) {
  auto encoded = std::make_shared<EncodedEvent>();
  encoded->revision = event.revision.main;
  encoded->is_delete = event.is_delete;
  encoded->plain = encode_event(event.is_delete, text_of(event.record.view()), {});
  return encoded;
}

EventRef pack(std::span<const EventRef> events, bool previous) {
  uint64_t size = 0;
  for (const EventRef& event : events) size += (previous ? event->with_previous : event->plain).size();
  wire::Writer out(size);
  for (const EventRef& event : events)
    out.append(text_of((previous ? event->with_previous : event->plain).view()));
  auto packed = std::make_shared<EncodedEvent>();
  packed->revision = events.front()->revision;
  packed->count = static_cast<uint32_t>(events.size());
  packed->plain = packed->with_previous = out.take();
  return packed;
}

// An event above Options::pending_bytes is only ever sent in pieces, from history. Another member may have
// accepted a value that exceeds the memory budget of this member's connections.
uint64_t size_for(const Watcher& w, const EncodedEvent& event) {
  return (w.previous ? event.with_previous : event.plain).size();
}

// Of the bytes of a range those that most have not.
uint64_t long_part(uint64_t bytes) {
  constexpr uint64_t kUsual = 1024;
  return std::max(bytes, kUsual) - kUsual;
}

}  // namespace

// ---- Packs
// -----------------------------------------------------------------------------------------------------------

std::span<const EventRef> Pending::to_pack() {
  constexpr size_t kMany = 512;
  constexpr uint64_t kSmall = 256;  // bytes, on average: larger ones are sent as they are
  std::vector<EventRef>& events = owed_->events;
  size_t& packed = owed_->packed;
  packed = std::min(packed, events.size());
  if (events.size() - packed < kMany) return {};
  while (events[packed]->revision != events.back()->revision) ++packed;
  const std::span<const EventRef> rest(events.begin() + static_cast<ptrdiff_t>(packed), events.end());
  if (rest.size() < kMany) return {};
  uint64_t bytes = 0;
  for (const EventRef& event : rest) bytes += std::max(event->plain.size(), event->with_previous.size());
  if (bytes <= rest.size() * kSmall) return rest;
  packed = events.size();
  return {};
}

void Pending::pack(EventRef all) {
  owed_->events.resize(owed_->packed++);
  owed_->events.push_back(std::move(all));
}

Hub::Hub(const Runtime& runtime, mvcc::Store& store, const Options& options, HeaderFn header)
    : runtime_(runtime),
      store_(&store),
      options_(options),
      header_(std::move(header)),
      large_reads_(std::make_shared<Turns>(runtime.executor, kLargeReads)),
      recent_from_(store.revision() + 1),
      scan_bytes_(options.history_bytes) {
  store_->collect_events(false);
}

Hub::~Hub() {
  *alive_ = false;
  large_reads_->forget();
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
  const Group& group = group_of(interval);
  if (group.watchers.empty()) long_keys_bytes_ += long_part(group.keys.bytes());
  watcher.group = &group;
  group.watchers.push_back(watcher);
  if (++watcher_count_ > 1) return;
  store_->collect_events(true);
  recent_from_ = next_whole();
}

void Hub::remove(Watcher& watcher) {
  const Group& group = *watcher.group;
  group.watchers.erase(group.watchers.iterator_to(watcher));
  if (--watcher_count_ == 0) {
    store_->collect_events(false);
    recent_.clear();
    recent_bytes_ = 0;
  }
  forget_old(runtime_.executor->clock().monotonic_ns());
  if (!watcher.synced()) sync(watcher);
  if (!group.watchers.empty()) return;
  long_keys_bytes_ -= long_part(group.keys.bytes());
  if (!group.keys.is_point()) return ranges_.erase(group.keys);
  points_.erase(points_.find(group));
  // A table keeps the size that it had once.
  constexpr size_t kLarge = 4096;
  if (points_.bucket_count() > kLarge && points_.size() < points_.bucket_count() / 8) points_.rehash(0);
}

void Hub::unsync(Watcher& watcher) {
  if (!watcher.synced()) return;
  unsynced_.push_back(watcher);
  ++watcher.stream->unsynced_;
}

void Hub::sync(Watcher& watcher) {
  if (watcher.synced()) return;
  watcher.ListHook::unlink();
  watcher.scanning = false;
  --watcher.stream->unsynced_;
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
  give_up_scan();
  auto resume = [&](const Group& group) {
    for (Watcher& w : group.watchers) {
      if (w.stream->large_watcher_ == &w) w.stream->large_->read();
      if (!w.synced() || QUORATE_MUTANT(20)) continue;
      w.pending.take_back(published + 1);
      w.next = std::max(w.next, published + 1);
      unsync(w);
    }
  };
  for (const Group& group : points_) resume(group);
  ranges_.for_each(resume);
  schedule_round();
  schedule_catch_up();
}

// ---- Publishing
// ------------------------------------------------------------------------------------------------------

void Hub::publish(std::span<const mvcc::Event> events) {
  const bool in_parts = store_->in_parts();
  for (const mvcc::Event& event : events) {
    EventRef encoded;
    // The version before was replaced a moment ago, so its record is nearly always at hand; where it is not,
    // the watcher gets this revision from history.
    auto add_previous = [&](EncodedEvent& e) {
      if (!event.previous) {
        e.with_previous = e.plain;
        return true;
      }
      mvcc::Record record;
      if (!store_->hot(*event.previous, &record)) return false;
      e.with_previous = encode_event(event.is_delete, text_of(event.record.view()), text_of(record));
      return true;
    };
    match(event.key, [&](Watcher& w) {
      const bool wanted = event.revision.main >= w.next || QUORATE_MUTANT(44);
      if (!w.synced() || !wanted) return;
      if (!encoded) encoded = encode(event);
      offer(w, encoded, add_previous);
    });
    if (!in_parts) remember(encoded ? std::move(encoded) : encode(event), event.key);
  }
  packs_.clear();
  if (in_parts && !events.empty()) forget_recent();  // it would be too much
  if (!held_back_ || held_back()) return;
  schedule_round();
  schedule_catch_up();
}

void Hub::forget_recent() {
  recent_.clear();
  recent_bytes_ = 0;
  recent_from_ = next_whole();
}

// Gives a synced watcher one event, or lets it fall behind.
void Hub::offer(Watcher& w, const EventRef& event, const std::function<bool(EncodedEvent&)>& add_previous) {
  if (event->is_delete ? !w.wants_deletes : !w.wants_puts) return;
  const bool fits = !w.stream->blocked_ && !has_too_much(w) && !buggify("watch: a watcher falls behind") &&
                    (!w.previous || !event->with_previous.empty() || add_previous(*event)) &&
                    size_for(w, *event) <= options_.pending_bytes;
  if (fits) return owe(w, event);
  if (QUORATE_MUTANT(49)) return;
  // A revision goes whole or not at all: what is pending of this one waits for history, too.
  if (!QUORATE_MUTANT(58)) w.pending.take_back(event->revision);
  w.next = event->revision;
  unsync(w);
  if (!w.stream->blocked_) schedule_catch_up();
}

void Hub::owe(Watcher& w, const EventRef& event) {
  // Who takes part in a scan is sent nothing before the last revision is whole.
  const bool first = w.pending.empty() && !w.scanning;
  w.pending.push_back(event, size_for(w, *event));
  if (const std::span<const EventRef> many = w.pending.to_pack(); !many.empty()) {
    auto same = std::find_if(packs_.begin(), packs_.end(), [&](const Pack& pack) {
      return pack.previous == w.previous &&
             std::equal(many.begin(), many.end(), pack.events.begin(), pack.events.end());
    });
    if (same == packs_.end()) {
      packs_.push_back({{many.begin(), many.end()}, w.previous, pack(many, w.previous)});
      same = packs_.end() - 1;
    }
    w.pending.pack(same->all);
  }
  if (first) mark_dirty(w);
}

uint64_t Hub::pending_events() const {
  uint64_t count = 0;
  for (const Stream* stream : dirty_) {
    if (stream == nullptr) continue;
    for (const Watcher* w : stream->dirty_) {
      if (w == nullptr || w->pending.empty()) continue;
      for (const EventRef& event : w->pending.events()) count += event->count;
    }
  }
  return count;
}

int64_t Hub::lag() const {
  int64_t lag = 0;
  for (const Watcher& w : unsynced_) lag = std::max(lag, store_->revision() + 1 - w.next);
  return lag;
}

void Hub::mark_dirty(Watcher& w) {
  w.stream->dirty_.push_back(&w);
  mark_dirty(*w.stream);
}

void Hub::mark_dirty(Stream& stream) {
  if (!stream.on_dirty_list_) {
    stream.on_dirty_list_ = true;
    dirty_.push_back(&stream);
  }
  schedule_round();
}

void Hub::remember(EventRef event, std::string_view key) {
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  recent_.push_back({std::move(event), std::string(key), now});
  recent_bytes_ += recent_.back().size();
  forget_old(now);
}

void Hub::forget_old(uint64_t now) {
  while (!recent_.empty() &&
         (recent_bytes_ > options_.recent_bytes || now - recent_.front().at_ns > options_.recent_ns)) {
    // Whole revisions leave.
    const int64_t revision = recent_.front().event->revision;
    while (!recent_.empty() && recent_.front().event->revision == revision) {
      recent_bytes_ -= recent_.front().size();
      recent_.pop_front();
    }
    recent_from_ = revision + 1;
  }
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
  std::vector<Stream*> streams;
  streams.swap(dirty_);
  for (Stream* stream : streams) {
    if (stream == nullptr) continue;  // closed meanwhile
    stream->on_dirty_list_ = false;
    stream->send_dirty();
  }
  next_round_ns_ = runtime_.executor->clock().monotonic_ns() +
                   std::min(messages_in_round_ * options_.round_ns_per_message, options_.round_ns_max);
}

// ---- Catching up
// -----------------------------------------------------------------------------------------------------

void Hub::schedule_catch_up() {
  if (catch_up_scheduled_ || scan_under_way_) return;
  catch_up_scheduled_ = true;
  runtime_.executor->post([this, alive = alive_] {
    if (!*alive) return;
    catch_up_scheduled_ = false;
    catch_up();
  });
}

void Hub::catch_up() {
  if (scan_under_way_ || held_back()) return;
  int64_t from = INT64_MAX;
  bool with_previous = false;
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  if (now >= next_looks_ns_) {
    looks_ = options_.recent_looks;
    next_looks_ns_ = now + options_.recent_looks_ns;
  }
  for (auto at = unsynced_.begin(); at != unsynced_.end();) {
    Watcher& w = *at++;
    w.scanning = false;
    if (w.stream->blocked_ || !w.pending.empty())
      continue;  // when its stream has room again, or has sent those
    if (QUORATE_MUTANT(48)) w.next = std::max(w.next, store_->compacted());
    if (w.next < store_->compacted()) {
      cancel_compacted(w);
      continue;
    }
    if (from_recent(w)) continue;
    w.scanning = true;
    from = std::min(from, w.next);
    with_previous = with_previous || w.previous;
  }
  scan_events_ = scan_reads_ = 0;
  if (from != INT64_MAX) scan({from, 0}, with_previous);
}

// Catches up from memory, if everything it needs is there: nothing can come between, so it is synced
// afterwards. Each watcher looks at every event, so thousands of them, as after another member's end, would
// keep the loop busy for seconds. Beyond some looks the others share a scan of history, which finds watchers
// by their keys, and leaves them so close that few events are left to look at.
bool Hub::from_recent(Watcher& w) {
  const int64_t kept_from = recent_from_ - (QUORATE_MUTANT(43) ? 1 : 0);
  if (w.next < kept_from || buggify("watch: recent events are forgotten")) return false;
  auto begin = std::partition_point(recent_.begin(), recent_.end(),
                                    [&](const Recent& r) { return r.event->revision < w.next; });
  const auto behind = static_cast<uint64_t>(recent_.end() - begin);
  if (behind > looks_) return false;
  looks_ -= behind;
  auto wanted = [&](const Recent& r) {
    return w.group->keys.contains(r.key) && (r.event->is_delete ? w.wants_deletes : w.wants_puts);
  };
  if (w.previous) {
    for (auto at = begin; at != recent_.end(); ++at) {
      if (!wanted(*at)) continue;
      if (at->event->with_previous.empty()) return false;  // only history knows
      if (size_for(w, *at->event) > options_.pending_bytes) return false;
    }
  }
  sync(w);
  for (auto at = begin; at != recent_.end(); ++at) {
    if (wanted(*at)) owe(w, at->event);
  }
  packs_.clear();
  return true;
}

// Those who take part are at their beginning again.
void Hub::give_up_scan() {
  ++scan_;
  scan_under_way_ = false;
  for (Watcher& w : unsynced_) {
    w.has_enough = false;
    if (std::exchange(w.scanning, false)) w.pending.clear();
  }
}

void Hub::scan(mvcc::Revision from, bool with_previous) {
  scan_under_way_ = true;
  scan_previous_ = with_previous;
  ++scan_reads_;
  const uint64_t most = buggify("watch: history by the revision") ? 1 : scan_bytes_;
  store_->history(from, most, with_previous,
                  [this, alive = alive_, scan = ++scan_](mvcc::Store::History history) {
                    if (*alive && scan == scan_) on_history(std::move(history));
                  });
}

void Hub::on_history(mvcc::Store::History history) {
  if (history.error == mvcc::ReadError::kCompacted) {
    give_up_scan();
    return schedule_catch_up();  // which cancels those that are too far behind
  }
  if (history.error != mvcc::ReadError::kNone) {
    give_up_scan();
    log_error(runtime_.log, "watchers cannot read history", {{"error", history.text}});
    runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + 100'000'000, [this, alive = alive_] {
      if (*alive) schedule_catch_up();
    });
    return;
  }
  // A read takes several turns of the loop, and each turn applies more writes. A watcher that got only a few
  // large events from each would never catch up.
  const bool reads_more = blocked_ == 0 && has_large_events(history);
  scan_bytes_ = std::min(reads_more ? 2 * scan_bytes_ : scan_bytes_,
                         options_.history_bytes * (reads_more ? kLargeEventsFactor : 1));
  bound_previous(history, std::max(scan_bytes_, options_.history_bytes));
  std::vector<mvcc::KeyVersion> versions;
  for (const mvcc::Event& event : history.events) {
    if (event.previous) versions.push_back(*event.previous);
  }
  if (versions.empty()) return deliver_history(history, {});
  auto shared = std::make_shared<mvcc::Store::History>(std::move(history));
  store_->fetch(std::move(versions),
                [this, alive = alive_, scan = scan_, shared](const mvcc::Store::Fetched& fetched) {
                  if (!*alive || scan != scan_) return;
                  if (fetched.error == mvcc::ReadError::kNone)
                    return deliver_history(*shared, fetched.records);
                  shared->error = fetched.error;
                  on_history(std::move(*shared));
                });
}

void Hub::deliver_history(mvcc::Store::History& history, std::span<const mvcc::Record> previous) {
  size_t next_previous = 0;
  for (const mvcc::Event& event : history.events) {
    mvcc::Record before = event.previous ? previous[next_previous++] : mvcc::Record();
    EventRef encoded;
    match(event.key, [&](Watcher& w) {
      if (!w.scanning || w.has_enough || event.revision.main < w.next) return;
      if (event.is_delete ? !w.wants_deletes : !w.wants_puts) return;
      // Thousands may watch the same keys, and each has a list of its own. None goes without.
      const bool has_some = !w.pending.empty() && w.pending.events().back()->revision < event.revision.main;
      if (has_some && scan_events_ >= options_.history_events) return stop_at(w, event.revision.main);
      ++scan_events_;
      if (!encoded) encoded = encode(event);
      if (w.previous && encoded->with_previous.empty()) {
        encoded->with_previous =
            before.size == 0 ? encoded->plain
                             : encode_event(event.is_delete, text_of(event.record.view()), text_of(before));
      }
      owe(w, encoded);
      if (has_too_much(w) || buggify("watch: a large revision")) stop_at(w, event.revision.main);
    });
  }
  packs_.clear();
  const bool goes_on =
      history.next.sub != 0 &&
      std::any_of(unsynced_.begin(), unsynced_.end(), [](Watcher& w) { return w.scanning && !w.has_enough; });
  // What was written while previous values were fetched does not hold the response back.
  const bool was_last = history.next.main > history.current;
  if (goes_on || (!was_last && joins_next_read(history.next.main))) {
    runtime_.executor->post([this, alive = alive_, scan = scan_, next = history.next] {
      if (*alive && scan == scan_) this->scan(next, scan_previous_);
    });
    return;
  }
  end_scan(history.next.main);
}

// Whether the scan reads on before it sends what it has. It does not while another watcher waits for its end,
// or once its watchers together hold as much as one may.
bool Hub::joins_next_read(int64_t next) const {
  if (next > store_->revision() || unsynced_.empty() || blocked_ != 0) return false;
  if (scan_reads_ >= options_.joined_reads || scan_events_ >= options_.history_events) return false;
  uint64_t bytes = 0;
  for (const Watcher& w : unsynced_) {
    if (!w.scanning || w.has_enough) return false;
    bytes += w.pending.bytes();
  }
  return bytes < options_.pending_bytes && !buggify("watch: a catch-up is sent read by read");
}

// Of a crowd that does not read, each might keep a large event that nobody else needs any more.
bool Hub::has_too_much(const Watcher& w) const {
  constexpr uint64_t kFew = 1, kLittle = 64u << 10;
  const uint64_t most = blocked_ > kFew ? std::min(options_.pending_bytes, kLittle) : options_.pending_bytes;
  return w.pending.bytes() > most;
}

// Whole revisions that came before are sent; what it has alone is sent bit by bit.
void Hub::stop_at(Watcher& w, int64_t revision) {
  w.pending.take_back(revision);
  w.next = revision;
  w.has_enough = true;
}

void Hub::end_scan(int64_t next) {
  constexpr uint64_t kLeastBytes = 16u << 10;
  scan_under_way_ = false;
  if (scan_events_ >= options_.history_events)
    scan_bytes_ = std::max(scan_bytes_ / 2, kLeastBytes);
  else if (scan_bytes_ < options_.history_bytes)
    scan_bytes_ = std::min(scan_bytes_ * 2, options_.history_bytes);
  for (auto at = unsynced_.begin(); at != unsynced_.end();) {
    Watcher& w = *at++;
    if (!w.scanning) continue;
    w.scanning = false;
    if (!w.pending.empty()) mark_dirty(w);
    if (std::exchange(w.has_enough, false)) {
      if (w.pending.empty()) w.stream->start_large(w);
      continue;
    }
    w.next = std::max(w.next, next);
    if (w.next >= next_whole() || QUORATE_MUTANT(42)) sync(w);
  }
  // Those that are not there yet go on once this round has been sent, so that they never hold more than one
  // scan.
  if (!unsynced_.empty()) {
    schedule_round();
    schedule_catch_up();
  }
}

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
