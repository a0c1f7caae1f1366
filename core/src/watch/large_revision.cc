#include "watch/large_revision.h"

#include <algorithm>

#include "watch/events.h"
#include "watch/stream.h"

namespace quorate::watch {
namespace {

constexpr uint32_t kLargeReads = 2;          // at a time
constexpr uint64_t kPartBytes = 128u << 10;  // of events that are read at a time; one large event comes alone
constexpr uint64_t kPieceBytes = 8u << 10;   // given to the transport at a time
constexpr uint64_t kQueuedBytes = 128u << 10;  // more wait until the client has read
constexpr uint64_t kKeptBytes = 4u << 20;  // parts that wait for their clients: beyond it they are read again

}  // namespace

LargeRevision::Shared::Shared(Executor& executor, const Options& options, EventSource& source,
                              SendRounds& rounds)
    : executor_(executor),
      options_(options),
      source_(source),
      rounds_(rounds),
      reads_(std::make_shared<Semaphore>(executor, kLargeReads)) {}

LargeRevision::LargeRevision(Shared& shared, Stream& stream, Watcher& watcher, int64_t revision)
    : shared_(shared),
      stream_(stream),
      watcher_(watcher),
      revision_(revision),
      at_{revision, 0},
      in_pieces_(shared.options_.piecewise_responses) {}

LargeRevision::~LargeRevision() { shared_.executor_.cancel(release_timer_); }

template <typename F>
auto LargeRevision::answer(F f) {
  return [weak = weak_from_this(), question = ++question_, f = std::move(f)](auto&&... arguments) {
    auto self = weak.lock();
    if (self != nullptr && self->question_ == question)
      f(*self, std::forward<decltype(arguments)>(arguments)...);
  };
}

void LargeRevision::read() {
  if (!waiting_) shared_.executor_.post(answer([](LargeRevision& self) { self.ask(); }));
}

KeptParts::Key LargeRevision::part_key() const {
  return {reinterpret_cast<uintptr_t>(watcher_.group), watcher_.options(), size_, at_};
}

void LargeRevision::ask() {
  if (const KeptParts::Ref shared = sending_ ? shared_.kept_parts_.find(part_key()) : nullptr) {
    next_ = shared->next;
    return send_part(shared->bytes);
  }
  if (!permit_) {
    return shared_.reads_->acquire(1, answer([](LargeRevision& self, Permit permit) {
                                     self.permit_ = std::move(permit);
                                     self.ask();
                                   }));
  }
  shared_.source_.store().history(
      at_, kPartBytes, watcher_.previous,
      answer([](LargeRevision& self, mvcc::Store::History history) { self.on_history(std::move(history)); }));
}

void LargeRevision::on_history(mvcc::Store::History history) {
  if (history.error != mvcc::ReadError::kNone) return fail(history.error, history.text);
  bound_previous(history, kPartBytes);
  next_ = history.next;
  std::erase_if(history.events, [&](const mvcc::Event& event) {
    return event.revision.main != revision_ || !watcher_.group->keys.contains(event.key) ||
           !(event.is_delete ? watcher_.wants_deletes : watcher_.wants_puts);
  });
  if (!sending_) return measure(history);
  std::vector<mvcc::KeyVersion> versions;
  for (const mvcc::Event& event : history.events) {
    if (event.previous) versions.push_back(*event.previous);
  }
  if (versions.empty()) return encode(history, {});
  auto shared = std::make_shared<mvcc::Store::History>(std::move(history));
  shared_.source_.store().fetch(std::move(versions),
                                answer([shared](LargeRevision& self, const mvcc::Fetched& fetched) {
                                  if (fetched.error != mvcc::ReadError::kNone)
                                    return self.fail(fetched.error, fetched.text);
                                  self.encode(*shared, fetched.records);
                                }));
}

void LargeRevision::measure(const mvcc::Store::History& history) {
  permit_.release();
  shared_.rounds_.count_events(
      history.events.size());  // here, since a part may be read again while it is sent
  const uint64_t before = size_;
  for (const mvcc::Event& event : history.events)
    size_ += encoded_event_size(event.is_delete, event.record.size(),
                                event.previous ? event.previous->record_size : 0);
  stream_.sink().on_events(watcher_.group->keys.begin(), history.events.size(), size_ - before);
  if (next_.main == revision_) {
    at_ = next_;
    return read();
  }
  begin();
}

void LargeRevision::begin() {
  waiting_ = waits_to_begin_ = size_ != 0 && !watcher_.fragment && !stream_.sink().may_begin(size_);
  if (waiting_) return;
  sending_ = true;
  left_ = size_;
  at_ = {revision_, 0};
  if (size_ == 0) return stream_.end_large(revision_ + 1);  // compacted meanwhile
  if (!watcher_.fragment) stream_.begin_long(watcher_, size_, false);
  read();
}

void LargeRevision::encode(const mvcc::Store::History& history, std::span<const mvcc::Record> previous) {
  wire::Writer body;
  size_t next_previous = 0;
  for (const mvcc::Event& event : history.events) {
    const mvcc::Record before = event.previous ? previous[next_previous++] : mvcc::Record();
    const plugin::Buffer encoded =
        encode_event(event.is_delete, as_text(event.record.view()), as_text(before));
    body.append(as_text(encoded.view()));
  }
  send_part(body.take());
}

void LargeRevision::send_part(plugin::Buffer part) {
  // Compaction has taken what was measured.
  const bool is_last = next_.main != revision_;
  if (part.size() > left_ || (is_last && part.size() != left_)) return fail(mvcc::ReadError::kCompacted, {});
  part_ = std::move(part);
  offer();
  permit_.release();
}

bool LargeRevision::is_full() const {
  return stream_.sink().queued_bytes() > kQueuedBytes || !stream_.sink().has_room(kPieceBytes);
}

// A fragment is a message of its own, and one event may be most of it.
bool LargeRevision::begin_fragment() {
  if (!watcher_.fragment || is_begun_ || part_.empty()) return true;
  if (is_full() || !stream_.sink().may_begin(part_.size())) return false;
  is_begun_ = true;
  stream_.begin_long(watcher_, part_.size(), part_.size() < left_);
  return true;
}

void LargeRevision::offer() {
  if (!begin_fragment()) return wait_for_client();
  const uint64_t before = sent_;
  while (sent_ < part_.size()) {
    if (is_full()) return wait_for_client();
    if (in_pieces_.is_enough(sent_ - before, kPieceBytes)) {
      keep_or_let_go();
      return go_on();
    }
    // A copy, so that the rest of a large event is not held by its first bytes.
    const uint64_t size = std::min(kPieceBytes, part_.size() - sent_);
    const plugin::Buffer piece = plugin::Buffer::copy_of({part_.data() + sent_, size});
    stream_.sink().piece(piece);
    sent_ += size;
  }
  next_part();
}

void LargeRevision::wait_for_client() {
  waiting_ = true;
  stream_.sink().release_grant();
  keep_or_let_go();
  if (kept_ == nullptr) return;
  // Clients that do read need this memory, or they read their parts again for each piece.
  constexpr uint64_t kKeepNs = 500'000'000;
  release_timer_ = shared_.executor_.at(shared_.executor_.clock().monotonic_ns() + kKeepNs, [this] {
    release_timer_ = 0;
    part_ = plugin::Buffer();
    kept_ = nullptr;
  });
}

void LargeRevision::keep_or_let_go() {
  if (part_.size() <= in_pieces_.most_in_turn() || kept_ != nullptr) return;
  // One may be kept in any case: a single event may be that large, and is not to be read for each piece.
  const uint64_t most = std::max(kKeptBytes, 2 * shared_.options_.max_response_bytes);
  kept_ = shared_.kept_parts_.keep(part_key(), {part_, next_}, most);
  part_ = kept_ != nullptr ? kept_->bytes : plugin::Buffer();
}

void LargeRevision::on_writable() {
  shared_.executor_.cancel(std::exchange(release_timer_, 0));
  if (std::exchange(waiting_, false)) go_on();
}

void LargeRevision::go_on() {
  if (waits_to_begin_) return begin();
  if (part_.empty()) return read();
  shared_.executor_.post(answer([](LargeRevision& self) { self.offer(); }));
}

void LargeRevision::next_part() {
  left_ -= part_.size();
  part_ = plugin::Buffer();
  sent_ = 0;
  is_begun_ = false;
  kept_ = nullptr;
  if (next_.main != revision_) return stream_.end_large(revision_ + 1);
  at_ = next_;
  read();
}

void LargeRevision::fail(mvcc::ReadError error, std::string_view text) {
  permit_.release();
  // Where nothing of it was sent yet, the hub tells the watcher what it cannot have.
  const bool is_unsent = !sending_ || (watcher_.fragment && left_ == size_ && !is_begun_);
  if (is_unsent && error == mvcc::ReadError::kCompacted) return stream_.end_large(revision_);
  stream_.sink().fail(error == mvcc::ReadError::kCompacted
                          ? "etcdserver: mvcc: required revision has been compacted while it was sent"
                          : "etcdserver: a large revision cannot be read: " + std::string(text));
}

}  // namespace quorate::watch
