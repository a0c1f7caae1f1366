// One client's Watch call.
#include "watch/stream.h"

#include <algorithm>
#include <bit>

#include "api/errors.h"
#include "wire/codec.h"

namespace quorate::watch {
namespace {

constexpr int64_t kNoId = -1;
constexpr std::string_view kDuplicateId = "mvcc: duplicate watch ID provided on the WatchStream";
constexpr std::string_view kEmptyRange = "mvcc: watcher range is empty";
constexpr std::string_view kLongKeys = "etcdserver: too many long keys are watched";
// What a watcher is charged: what it takes where nobody else watches the same. That is itself, its group with
// a place in the index, and the bytes of its keys, which an allocator gives in steps of 16 bytes or a
// quarter.
int64_t cost_of(uint64_t key_bytes) {
  constexpr uint64_t kInIndex = 32;
  const uint64_t step = std::max<uint64_t>(std::bit_floor(key_bytes) / 4, 16);
  return static_cast<int64_t>(sizeof(Watcher) + sizeof(Group) + kInIndex +
                              (key_bytes + step - 1) / step * step);
}
int64_t cost_of(const Group& group) { return cost_of(group.keys.bytes()); }
constexpr int64_t kIdBytes = 48;  // of one that a compaction ended: less than it cost before

// Room for a response's head without a second allocation: the longest header, and what the writer reserves
// ahead.
constexpr size_t kHeadBytes = 96;
constexpr uint32_t kSocketBytes = 8u << 20;
// The events of one response. With its head they stay within 4 MiB, the default receive limit of gRPC
// clients.
constexpr uint64_t kMaxJoinedBytes = (4u << 20) - kHeadBytes;

// Where the response that begins with events[begin] ends. It has at least one revision, whatever its size; if
// the watcher asked for fragments, at least one event.
size_t end_of_response(const Watcher& w, size_t begin, uint64_t fragment_bytes, bool joins) {
  const std::vector<EventRef>& events = w.pending().events();
  const uint64_t limit = w.fragment ? std::min(fragment_bytes, kMaxJoinedBytes) : kMaxJoinedBytes;
  uint64_t size = 0;
  size_t cut = begin;  // the last place where the response may end
  for (size_t at = begin; at < events.size(); ++at) {
    if (!joins && events[at]->revision != events[begin]->revision) return at;
    if (w.fragment || (at > begin && events[at]->revision != events[at - 1]->revision)) cut = at;
    size += (w.previous ? events[at]->with_previous : events[at]->plain).size();
    if (size >= limit && cut > begin) return cut;
  }
  return events.size();
}

// The pending events with the headers of their further responses. Small stays small: the memory that must be
// free for a small response covers those headers.
uint64_t bytes_to_send(const Watcher& w) {
  constexpr uint64_t kHeaderBytes = 40;
  const Pending& pending = w.pending();
  const uint64_t all =
      pending.bytes() + (w.joins_revisions() ? 0 : kHeaderBytes * (pending.events().size() - 1));
  return pending.bytes() <= kSmallResponseBytes ? std::min(all, kSmallResponseBytes) : all;
}

// jetcd and older Go clients resume at the revision of a notification, and would get that event again.
bool has_event_of(const Watcher& w, int64_t revision) { return w.is_just_past_event && w.next() > revision; }

}  // namespace

Stream::~Stream() {
  block(false);
  parts_.runtime.executor->cancel(progress_timer_);
  int64_t cost = compacted_ == nullptr ? 0 : kIdBytes * static_cast<int64_t>(compacted_->size());
  for (uint32_t i = 0; i < WatcherIndex::kRemovalsPerIteration && !watchers_.empty(); ++i) {
    Watcher& watcher = *watchers_.begin();
    watchers_.erase(watchers_.begin());
    cost += cost_of(*watcher.group);
    sink_.on_watch_closed(watcher.group->keys.begin());
    parts_.index.remove(watcher);
  }
  uint64_t rest = 0;
  for (Watcher& watcher : watchers_) {
    cost += cost_of(*watcher.group);
    ++rest;
  }
  if (rest != 0) parts_.index.remove_later(std::move(watchers_), sink_.on_watches_closed(rest));
  sink_.charge(-cost);
  if (on_dirty_list_) parts_.rounds.remove(dirty_at_);
}

void Stream::block(bool blocked) {
  if (std::exchange(blocked_, blocked) != blocked) parts_.rounds.count_blocked(blocked);
  if (blocked) release_grant_if_idle();
}

// A grant that is held in vain keeps the other responses of the connection waiting.
void Stream::release_grant_if_idle() {
  if (large_ == nullptr && (blocked_ || (unsynced_ == 0 && dirty_.empty()))) sink_.release_grant();
}

uint64_t Stream::buffer_limit() const { return parts_.options.stream_buffer_bytes; }

// Many clients that do not read could each hold a large response that nobody else needs. So while several
// streams are full, only a client that has taken more than its socket can buffer gets large ones.
uint64_t Stream::pending_limit() const {
  const bool is_trusted = parts_.rounds.blocked_streams() <= 1 || sent_bytes_ > kSocketBytes;
  return is_trusted ? parts_.options.pending_bytes : kSmallResponseBytes;
}

bool Stream::may_read_ahead() const { return sent_bytes_ > kSocketBytes && dirty_.empty() && !is_busy(); }

uint64_t Stream::response_limit() const {
  uint64_t limit = pending_limit();
  while (limit > kSmallResponseBytes && sink_.takes_only_pieces(limit))
    limit = std::max(limit / 4, kSmallResponseBytes);
  return limit;
}

void Stream::count_sent(uint64_t bytes) {
  sent_bytes_ = static_cast<uint32_t>(std::min<uint64_t>(sent_bytes_ + bytes, UINT32_MAX));
}

void Stream::respond(const api::WatchResponse& response, int64_t min_revision) {
  wire::Writer out;
  parts_.header(out, std::max(parts_.source.revision(), min_revision));
  wire::encode(response, out);
  plugin::Buffer message = out.take();
  sink_.send({&message, 1});
}

void Stream::refuse(std::string_view reason) {
  respond({.watch_id = kNoId, .created = true, .canceled = true, .cancel_reason = reason});
}

int64_t Stream::choose_id() {
  while (is_taken(next_id_)) ++next_id_;
  return next_id_++;
}

bool Stream::create(const api::WatchCreateRequest& r, int64_t present) {
  if (r.start_revision < 0) {
    refuse(api::info(api::Error::kCompacted).text);
    return true;
  }
  const std::string_view key = r.key.empty() ? std::string_view("\0", 1) : r.key;
  const api::Interval interval = api::Interval::of(key, r.range_end);
  if (interval.empty()) {
    refuse(kEmptyRange);
    return true;
  }
  if (r.watch_id != 0 && is_taken(r.watch_id)) {
    refuse(kDuplicateId);
    return true;
  }
  if (!parts_.index.can_add(interval)) {
    refuse(kLongKeys);
    return true;
  }
  const int64_t cost = cost_of(KeyRange::bytes_of(interval));
  if (!sink_.charge(cost)) {
    sink_.charge(-cost);  // a refused charge counts, too
    return false;
  }
  const int64_t id = r.watch_id != 0 ? r.watch_id : choose_id();
  const int64_t current = parts_.source.revision();
  if (r.start_revision != 0) present = 0;
  int64_t first = r.start_revision == 0 ? std::max(current, present) + 1 : r.start_revision;
  Watcher& w = parts_.index.add(*this, interval, first);
  w.id = id;
  const bool is_only = watchers_.empty();
  watchers_.insert(w);
  w.previous = r.prev_kv;
  w.fragment = r.fragment;
  w.progress = r.progress_notify;
  w.quiet = true;
  for (auto filter : r.filters) {
    if (filter == api::WatchCreateRequest::FilterType::kNoPut) w.wants_puts = false;
    if (filter == api::WatchCreateRequest::FilterType::kNoDelete) w.wants_deletes = false;
  }
  w.start = r.start_revision;
  const bool reads_history = w.next() <= current && w.next() >= parts_.source.store().compacted();
  sink_.on_watch_opened(w.group->keys.begin(), is_only,
                        reads_history ? static_cast<uint64_t>(current + 1 - w.next()) : 0);
  respond({.watch_id = w.id, .created = true}, present);  // a client resumes from this header
  if (w.next() < parts_.source.next_whole()) parts_.catch_up.unsync(w);
  if (!w.synced()) w.lag->replays_until = current;
  if (w.replays()) w.joining = Joining::kAlways;
  if (w.progress) arm_progress();
  return true;
}

void Stream::drop(Watcher& w) {
  if (w.is_dirty) std::replace(dirty_.begin(), dirty_.end(), &w, static_cast<Watcher*>(nullptr));
  const int64_t cost = cost_of(*w.group);
  sink_.on_watch_closed(w.group->keys.begin());
  watchers_.erase(watchers_.iterator_to(w));
  parts_.index.remove(w);
  sink_.charge(-cost);
  release_grant_if_idle();
}

void Stream::drop_compacted(Watcher& w) {
  const int64_t id = w.id;
  drop(w);
  if (compacted_ == nullptr) compacted_ = std::make_unique<std::unordered_set<int64_t>>();
  compacted_->insert(id);
  sink_.charge(kIdBytes);
}

void Stream::cancel_compacted(Watcher& w) {
  wire::Writer out;
  parts_.header(out, 0);
  out.varint_field(2, static_cast<uint64_t>(w.id));
  out.varint_field(4, 1);
  out.varint_field(5, static_cast<uint64_t>(parts_.source.store().compacted()));
  drop_compacted(w);
  plugin::Buffer message = out.take();
  sink_.send({&message, 1});
}

void Stream::cancel_damaged(Watcher& w) {
  constexpr std::string_view kReason = "etcdserver: this member's history is damaged; read the keys again";
  const api::WatchResponse response{.watch_id = w.id,
                                    .canceled = true,
                                    .compact_revision = std::max(parts_.source.revision(), w.next() + 1),
                                    .cancel_reason = kReason};
  drop_compacted(w);
  respond(response);
}

void Stream::on_synced() {
  if (--unsynced_ == 0) queues_ = nullptr;
}

StreamQueue& Stream::queue(size_t lane) {
  if (queues_ == nullptr) queues_ = std::make_unique<StreamQueues>();
  return (*queues_)[lane];
}

std::optional<int64_t> Stream::visit(int64_t first, size_t count, const Visitor& visitor) const {
  for (auto at = watchers_.lower_bound(first); at != watchers_.end(); ++at) {
    if (count-- == 0) return at->id;
    visitor(at->id, at->group->keys.begin(), at->group->keys.range_end());
  }
  return std::nullopt;
}

void Stream::revoke(int64_t id, std::string_view reason) {
  drop(*watchers_.find(id));
  respond({.watch_id = id, .canceled = true, .cancel_reason = reason});
}

bool Stream::suspend(int64_t id) {
  Watcher& w = *watchers_.find(id);
  if (is_sending_large(w)) return false;
  if (!w.pending().empty()) {
    w.rewind();
  } else if (w.synced() && !w.is_suspended) {
    w.advance_to(parts_.source.revision() + 1);
  }
  parts_.catch_up.sync(w);
  w.is_suspended = true;
  w.keeps_pending = false;
  release_grant_if_idle();
  return true;
}

void Stream::resume(int64_t id) {
  Watcher& w = *watchers_.find(id);
  QUORATE_ASSERT(w.is_suspended, "only a suspended watcher is resumed");
  w.is_suspended = false;
  parts_.catch_up.unsync(w);
}

void Stream::cancel(int64_t id) {
  if (compacted_ != nullptr && compacted_->erase(id) != 0) {
    sink_.charge(-kIdBytes);
    return respond({.watch_id = id, .canceled = true});
  }
  auto at = watchers_.find(id);
  if (at == watchers_.end()) return;
  // What it was already owed goes first: a client that resumes elsewhere counts on it.
  // But no part of a revision.
  at->discard_from(parts_.source.revision() + 1);
  send_events(*at);
  drop(*at);
  respond({.watch_id = id, .canceled = true});
}

// Answered only when it is true of every watcher of the stream; clients ask again (etcd-surface §1.4).
void Stream::request_progress() {
  const int64_t current = parts_.source.revision();
  if (watchers_.empty() || unsynced_ != 0 || blocked_) return;
  if (compacted_ != nullptr && !compacted_->empty()) return;  // they are behind until they are cancelled
  for (const Watcher& w : watchers_) {
    if (!w.has_begun(current)) return;
  }
  send_dirty();
  if (dirty_.empty() && unsynced_ == 0) respond({.watch_id = kNoId});
}

// ---- Events
// ----------------------------------------------------------------------------------------------------------

void Stream::mark_dirty(Watcher& w) {
  if (!std::exchange(w.is_dirty, true)) dirty_.push_back(&w);
  join_round();
}

void Stream::join_round() {
  if (!std::exchange(on_dirty_list_, true)) dirty_at_ = parts_.rounds.add(*this);
  parts_.rounds.schedule();
}

void Stream::on_round() {
  on_dirty_list_ = false;
  send_dirty();
  if (std::exchange(is_progress_due_, false)) send_early_progress();
}

uint64_t Stream::pending_events() const {
  uint64_t count = 0;
  for (const Watcher* w : dirty_) {
    if (w == nullptr || w->pending().empty()) continue;
    for (const EventRef& event : w->pending().events()) count += event->count;
  }
  return count;
}

// Until the stream is full: the rest is sent when its client has read. However many watchers are behind, no
// more than one of them goes over the buffer's limit.
void Stream::send_dirty() {
  if (parts_.source.hold_back()) return join_round();
  size_t sent = 0;
  bool has_room = true;
  for (; sent < dirty_.size() && !blocked_; ++sent) {
    Watcher* const w = dirty_[sent];
    if (w == nullptr) continue;
    if (!w->synced() && std::exchange(w->lag->needs_pieces, false)) {
      start_large(*w);
    } else if (w->pending().bytes() > kSmallResponseBytes && sink_.takes_only_pieces(w->pending().bytes())) {
      rewind(*w);
    } else if (!w->pending().empty()) {
      // The events fit. Waiting until their headers do might never end.
      if (w->pending().bytes() > kSmallResponseBytes && sink_.takes_only_pieces(bytes_to_send(*w)))
        w->joining = Joining::kAlways;
      has_room = sink_.has_room(bytes_to_send(*w));
      if (!has_room) break;
      send_events(*w);
    }
    w->is_dirty = w->keeps_pending = false;
  }
  dirty_.erase(dirty_.begin(), dirty_.begin() + static_cast<ptrdiff_t>(sent));
  dirty_.empty() ? release_grant_if_idle() : put_off(!has_room);
}

// A client may have thousands of streams, or of watchers, with little to read on each: all of it together
// counts. What there is no room for comes from history, later, and is not kept.
void Stream::put_off(bool also_little) {
  constexpr size_t kFewEvents = 16;
  constexpr uint64_t kLittle = 16u << 10;  // bytes
  block(true);
  std::erase_if(dirty_, [&](Watcher* w) {
    if (w == nullptr) return true;
    if (w->keeps_pending || (!w->synced() && w->lag->needs_pieces)) return false;
    if (const Pending& pending = w->pending(); !pending.empty()) {
      if (!also_little && pending.events().size() <= kFewEvents && pending.bytes() <= kLittle) return false;
      rewind(*w);
    }
    w->is_dirty = false;
    return true;
  });
}

// Drops the pending events, which the watcher then reads again.
void Stream::rewind(Watcher& w) {
  w.on_stream_full();
  w.rewind();
  parts_.catch_up.unsync(w);
}

void Stream::write_head(wire::Writer& out, const Watcher& w, int64_t revision, bool is_fragment) const {
  parts_.header(out, revision);
  out.varint_field(2, static_cast<uint64_t>(w.id));
  out.varint_field(7, is_fragment);
}

plugin::Buffer Stream::head_of_events(const Watcher& w, int64_t revision, bool is_fragment) const {
  wire::Writer head(kHeadBytes);
  write_head(head, w, revision, is_fragment);
  return head.take();
}

void Stream::send_response(const Watcher& w, std::span<const EventRef> events, int64_t revision,
                           bool is_fragment) {
  if (events.size() == 1 && !is_fragment) {
    const plugin::Buffer* shared = parts_.rounds.shared_responses().find_or_encode(
        w, events[0], revision, kHeadBytes, [&](wire::Writer& out) { write_head(out, w, revision, false); });
    if (shared != nullptr) return sink_.send({shared, 1});
  }
  std::vector<plugin::Buffer>& message = parts_.rounds.message();
  message.push_back(head_of_events(w, revision, is_fragment));
  for (const EventRef& event : events) message.push_back(w.previous ? event->with_previous : event->plain);
  sink_.send({message.data(), message.size()});
  message.clear();
}

void Stream::send_events(Watcher& w) {
  if (w.pending().empty()) return;
  const std::vector<EventRef>& events = w.pending().events();
  uint64_t count = 0;
  for (const EventRef& event : events) count += event->count;
  parts_.rounds.count_events(count);
  sink_.on_events(w.group->keys.begin(), count, w.pending().bytes());
  count_sent(w.pending().bytes());
  w.quiet = false;
  const int64_t current = parts_.source.revision();
  const int64_t last = events.back()->revision;
  QUORATE_ASSERT(last <= current || !parts_.source.store().in_parts(), "nothing unpublished is sent");
  const int64_t complete = w.synced() ? current : std::min(current, std::max(w.next() - 1, last));
  const bool joins = w.joins_revisions();
  for (size_t begin = 0, end = 0; begin < events.size(); begin = end) {
    end = end_of_response(w, begin, parts_.options.max_response_bytes, joins);
    const bool more = end < events.size();
    const int64_t own = events[end - 1]->revision;
    // Fragments are one response, with one header.
    const bool continues = more && w.fragment && (joins || events[end]->revision == own);
    send_response(w, std::span(events).subspan(begin, end - begin),
                  joins && (continues || !more) ? complete : own, continues);
  }
  parts_.rounds.count_message();
  w.mark_sent();
  if (full()) block(true);
  if (blocked_ && !w.synced()) w.on_stream_full();
  if (!w.synced()) parts_.catch_up.add(w);
}

void Stream::on_writable() {
  if (large_ != nullptr) return large_->on_writable();
  block(false);
  send_dirty();
  if (dirty_.empty() || !blocked_) parts_.catch_up.resume(*this);
}

// ---- A revision that is too large to be kept
// ----------------------------------------------------------------------------------

bool Stream::is_sending_large(const Watcher& w) const { return is_busy() && &large_->watcher() == &w; }

void Stream::start_large(Watcher& w) {
  block(true);
  large_ = std::make_shared<LargeRevision>(parts_.large, *this, w, w.next());
  large_->read();
}

void Stream::begin_long(const Watcher& w, uint64_t size, bool more) {
  const plugin::Buffer head = head_of_events(w, w.next(), more);
  count_sent(size);
  sink_.begin(head.size() + size);
  sink_.piece(head);
}

void Stream::end_large(int64_t next) {
  Watcher& w = large_->watcher();
  w.advance_to(next);
  w.is_just_past_event = true;
  w.quiet = false;
  parts_.catch_up.add(w);
  large_ = nullptr;
  block(full());
  // Not on_writable(), which could begin the next large revision before a waiting request is served.
  join_round();
  if (!blocked_) parts_.catch_up.resume(*this);
  sink_.on_idle();
}

// ---- Progress by itself
// ----------------------------------------------------------------------------------------------

void Stream::arm_progress() {
  if (progress_timer_ != 0) return;
  Executor& executor = *parts_.runtime.executor;
  // Up to a tenth of jitter, so that watchers made together do not report together.
  uint64_t random = 0;
  parts_.runtime.random->fill(&random, sizeof random);
  const uint64_t interval = parts_.options.progress_interval_ns;
  progress_timer_ =
      executor.at(executor.clock().monotonic_ns() + interval + random % (interval / 10 + 1), [this] {
        progress_timer_ = 0;
        progress_tick();
      });
}

bool Stream::may_get_progress(const Watcher& w) const {
  return w.synced() && w.has_begun(parts_.source.revision()) && w.pending().empty() && !blocked_;
}

void Stream::on_compaction() {
  if (progress_timer_ == 0) return;  // no watcher has asked for progress
  is_progress_due_ = true;
  join_round();
}

void Stream::send_early_progress() {
  if (full()) return;  // compactions may be frequent, and the client may never read
  for (const Watcher& w : watchers_) {
    if (w.progress && may_get_progress(w) && !has_event_of(w, parts_.source.revision()))
      respond({.watch_id = w.id});
  }
}

void Stream::send_last_progress() {
  if (is_busy()) return;
  send_dirty();
  for (const Watcher& w : watchers_) {
    if (may_get_progress(w) && !has_event_of(w, parts_.source.revision())) respond({.watch_id = w.id});
  }
}

void Stream::progress_tick() {
  bool any = false;
  std::vector<int64_t> idle;
  for (Watcher& w : watchers_) {
    if (!w.progress) continue;
    any = true;
    if (w.quiet && may_get_progress(w)) idle.push_back(w.id);
    w.quiet = true;
  }
  for (int64_t id : idle) respond({.watch_id = id});
  if (any) arm_progress();
}

}  // namespace quorate::watch
