#include "wal/writer.h"

#include <algorithm>
#include <iterator>

#include "base/assert.h"
#include "base/buggify.h"
#include "base/durations.h"
#include "telemetry/log.h"
#include "telemetry/node_metrics.h"
#include "wal/range_reader.h"

namespace quorate::wal {

using plugin::Code;
using plugin::Ref;

namespace {

constexpr uint64_t kEntryFixed = kRecordFixed + 16;
constexpr uint64_t kBytesKept = 1 << 20;  // of a batch's memory, for the next one
constexpr uint64_t kBytesKeptWhileBusy = 4 << 20;

uint64_t blob_bytes(const Batch& b) {
  uint64_t n = 0;
  if (b.metadata) n += kRecordFixed + 32 + b.metadata->node_id.size() + b.metadata->config.size();
  if (b.base) n += kRecordFixed + 32 + b.base->members.size() + b.base->directory.size();
  if (b.hard_state) n += kRecordFixed + 16;
  if (b.members) n += kRecordFixed + 8 + b.members->size();
  return n;
}

}  // namespace

Writer::Writer(const Runtime& runtime, const Options& options, Ref<File> lock, Ref<File> file, Tail tail,
               const std::vector<uint64_t>& spares, uint64_t next_spare)
    : runtime_(runtime),
      options_(options),
      directory_(runtime.files, runtime.random, options_),
      clock_(options.clock != nullptr ? options.clock : &runtime.executor->clock()),
      lock_(std::move(lock)),
      file_(std::move(file)),
      segments_(std::move(tail.segments)),
      segment_bytes_(tail.header.segment_bytes),
      max_batch_bytes_(tail.header.max_batch_bytes()),
      salt_(tail.header.salt),
      offset_(tail.offset),
      next_batch_(tail.next_batch),
      sealed_(tail.sealed),
      spares_(directory_, jobs_, *clock_, options_.segment_bytes, spares, next_spare),
      state_(std::move(tail.state)),
      durable_(state_.terms.last()),
      durable_start_(state_.terms.start().index),
      released_(durable_start_),
      inline_gate_(options_.inline_sync_limit_ns) {
  zero_filler_.begin_segment(segments_.back().sequence, segment_bytes_, offset_);
}

Position Writer::last() const { return state_.terms.last(); }

void Writer::set_waiting_since(uint64_t ns) {
  waiting_since_ = ns;
  if (options_.waiting_since != nullptr) options_.waiting_since->store(ns, std::memory_order_relaxed);
}

Stats Writer::stats() const {
  Stats s = stats_;
  s.recent_max_sync_ns = recent_max_.max(now());
  s.waiting_since_ns = waiting_since_;
  s.segments = segments_.size();
  s.spares = spares_.size();
  for (auto& segment : segments_) s.bytes_on_disk += segment.bytes;
  s.full_segment_bytes = s.bytes_on_disk - segments_.back().bytes;
  s.retained_bytes = retained_.bytes();
  s.bytes_on_disk += spares_.size() * options_.segment_bytes + retained_.bytes();
  return s;
}

void Writer::close() {
  closed_ = true;
  jobs_.close();
  set_waiting_since(0);
  queue_.clear();
}

void Writer::answer(AppendDone done, Status status) {
  if (!done) return;
  runtime_.executor->post(
      [self = shared_from_this(), done = std::move(done), status = std::move(status)]() mutable {
        if (!self->closed_) done(status, Appended{self->last()});
      });
}

// ---- The queue
// -------------------------------------------------------------------------------------------------

void Writer::append(Batch batch, AppendDone done) {
  if (failed()) return answer(std::move(done), failure_);
  if (refusals_unanswered_ > 0) return refuse_unwritten(std::move(done));
  drop_released();  // may have been refused its record before
  Request request;
  request.batch = std::move(batch);
  request.done = std::move(done);
  queue_.push_back(std::move(request));
  pump();
}

void Writer::idle_mark() {
  if (!idle() || sealed_ || failed() || room() < kSector) return;
  Request request;
  request.mark = true;
  queue_.push_back(std::move(request));
  pump();
}

void Writer::fail(const Status& why) {
  std::string text = "the write-ahead log has failed: ";
  failure_ = Status(Code::kIo, text + why.text());
  log_error(runtime_.log, failure_.text());
  for (Request& request : std::exchange(queue_, {})) answer(std::move(request.done), failure_);
}

// The front contradicts the log: only it is answered.
void Writer::refuse_front(const std::string& why) {
  answer(std::move(queue_.front().done), Status(Code::kInvalid, why));
  queue_.pop_front();
}

// There is no room for the front of the queue. Everything behind it is refused as well, and so is what comes
// until the caller knows: appends are written in their order or not at all, so that a durable one vouches for
// all before it. Our own record that makes room does not depend on them and stays, unless it is the one that
// does not fit.
void Writer::refuse_all(const std::string& why) {
  full_text_ = why;
  if (queue_.empty()) return;
  bool front = true;
  std::deque<Request> kept;
  for (Request& request : std::exchange(queue_, {})) {
    if (request.start.index.value == 0)
      refuse_unwritten(std::move(request.done));
    else if (std::exchange(front, false))
      start_queued_ = false;
    else
      kept.push_back(std::move(request));
    front = false;
  }
  queue_ = std::move(kept);
}

void Writer::refuse_unwritten(AppendDone done) {
  if (!done) return;
  ++refusals_unanswered_;
  auto counted = [this, done = std::move(done)](const Status& s, const Appended& a) mutable {
    --refusals_unanswered_;
    done(s, a);
  };
  answer(std::move(counted), Status(Code::kNoSpace, full_text_));
}

const char* Writer::blob_objection(const Batch& b) const {
  uint64_t n = 0;
  for (const std::string* s :
       {b.metadata ? &b.metadata->config : nullptr, b.metadata ? &b.metadata->node_id : nullptr,
        b.base ? &b.base->members : nullptr, b.base ? &b.base->directory : nullptr,
        b.members ? &*b.members : nullptr}) {
    if (s == nullptr) continue;
    if (s->size() > kMaxBlobBytes) return "a field of the metadata, base or members is too long";
    n += s->size();
  }
  if (n == 0) return nullptr;
  // Every segment header repeats all of them, twice, and leaves half of the segment to batches.
  LogState next = state_;
  if (b.metadata) next.metadata = *b.metadata;
  if (b.base) next.base = *b.base;
  if (b.members) next.members = *b.members;
  uint64_t limit = std::min(segment_bytes_, options_.segment_bytes) / 4;
  return segment_header_bytes(next) > limit
             ? "the metadata, base and members are too long for a segment header"
             : nullptr;
}

const char* Writer::objection(const Request& r) const {
  const Batch& b = r.batch;
  if (r.begun) return nullptr;
  if (const char* e = blob_objection(b)) return e;
  if (b.entries.empty()) return nullptr;
  Position before = state_.terms.last();
  for (size_t i = 0; i < b.entries.size(); ++i) {
    const raft::Entry& e = b.entries[i];
    if (e.data.size() > kMaxEntryBytes) return "an entry is too long";
    if (i > 0 && e.index != before.index + 1) return "entries that are not contiguous";
    if (i > 0 && e.term < before.term) return "an entry of a lower term than the one before it";
    before = {e.index, e.term};
  }
  Position first{b.entries[0].index, b.entries[0].term};
  if (!b.base) return state_.objection(first);
  // The base comes first: judge the entries against the log that it leaves.
  LogState after;
  after.terms = state_.terms;
  (void)after.set_base(*b.base, state_.restarts_behind(*b.base));
  return after.objection(first);
}

// How much room the next batch needs at least.
uint64_t Writer::front_bytes(const Request& r) const {
  uint64_t n = kBatchFixed;
  if (!r.begun) n += blob_bytes(r.batch);
  if (r.start.index.value != 0) n += kRecordFixed + 16;
  uint64_t limit = std::min(options_.batch_bytes, max_batch_bytes_);
  for (size_t i = r.written; i < r.batch.entries.size(); ++i) {
    uint64_t entry = kEntryFixed + r.batch.entries[i].data.size();
    bool alone = n == kBatchFixed;
    if (padded(n + entry) > (alone || i == r.written ? max_batch_bytes_ : limit)) break;
    n += entry;
  }
  return padded(n);
}

void Writer::pump() {
  while (!busy_ && !queue_.empty()) {
    if (const char* wrong = objection(queue_.front())) {
      refuse_front(std::string("write-ahead log: ") + wrong);
    } else if (prepare(queue_.front())) {
      write_batch();
    } else {
      return;
    }
  }
}

// True when the front of the queue can be written now; otherwise something is under way that ends in pump().
bool Writer::prepare(const Request& front) {
  const std::vector<raft::Entry>& entries = front.batch.entries;
  const uint64_t next_entry_batch =
      front.written < entries.size() ? padded(kBatchFixed + kEntryFixed + entries[front.written].data.size())
                                     : 0;
  const bool outgrown = next_entry_batch > max_batch_bytes_;
  // Never behind nothing: a segment holds a batch at least.
  bool full = outgrown || front_bytes(front) > room() || (!sealed_ && buggify("wal: a segment ends early"));
  size_t needed = (full ? 1 : 0) + (front.own() ? 0 : 1);
  if (spares_.size() < needed) {
    make_spare();
    return false;
  }
  if (full) {
    rotate(next_entry_batch);
    return false;
  }
  return !zero_filler_.is_active() || zero_filler_.make_way(offset_ + front_bytes(front));
}

void Writer::make_spare() {
  busy_ = true;
  set_waiting_since(now());
  uint64_t number = spares_.new_number();
  jobs_.run_retrying(
      Lane::kWal,
      [d = directory_, number, n = options_.segment_bytes] {
        if (buggify("wal: no space for a moment")) return Status(Code::kNoSpace, "no space for a moment");
        return d.make_spare(number, n);
      },
      [this, number](const Status& s) {
        busy_ = false;
        set_waiting_since(0);
        // Whatever the reason (no space or no inodes left): nothing was written, and later it may
        // succeed.
        if (s.ok())
          spares_.add_created(number);
        else
          refuse_all(std::string("cannot create another segment: ") + s.text());
        pump();
      });
}

// Begins a segment that can take a batch of `batch_bytes`.
void Writer::rotate(uint64_t batch_bytes) {
  busy_ = true;
  const SparePool::Spare spare = spares_.take();
  auto header = std::make_shared<SegmentHeader>();
  header->sequence = segments_.back().sequence + 1;
  header->segment_bytes = options_.segment_bytes;
  // Entries come from the leader, whose request limit may be higher than this member's.
  if (batch_bytes > header->max_batch_bytes()) header->segment_bytes += padded(2 * batch_bytes, kHeaderPage);
  header->first_batch = next_batch_;
  header->state = state_;
  auto file = std::make_shared<Ref<File>>();
  set_waiting_since(now());
  jobs_.run_retrying(
      Lane::kWal,
      [d = directory_, spare, header, file, renamed = false]() mutable {
        return d.install(spare.number, header.get(), &renamed, file.get());
      },
      [this, spare, header, file](const Status& s) {
        busy_ = false;
        set_waiting_since(0);
        if (s.code() == Code::kNoSpace) {  // before anything was renamed: the spare is still one
          spares_.put_back(spare);
          refuse_all(s.text());
          return pump();
        }
        if (!s.ok()) return fail(s);
        ++stats_.rotations;
        stats_.bytes_written += header->data_start();
        file_ = std::move(*file);
        segments_.push_back({header->sequence, header->segment_bytes, Index(0)});
        segment_bytes_ = header->segment_bytes;
        max_batch_bytes_ = header->max_batch_bytes();
        salt_ = header->salt;
        offset_ = header->data_start();
        sealed_ = true;
        zero_filler_.begin_segment(header->sequence, segment_bytes_,
                                   spare.is_written ? options_.segment_bytes : offset_);
        maintain();
        pump();
      });
}

// ---- Batches
// ---------------------------------------------------------------------------------------------------

void Writer::write_batch() {
  QUORATE_ASSERT(!busy_ && !failed(), "one batch is written at a time, and none after a failure");
  auto write = std::make_shared<Write>();
  state_before_batch_ = state_;
  write->was_sealed = sealed_;
  gather(write.get());
  busy_ = true;
  set_waiting_since(now());
  offset_ += padded(write->bytes.size());
  QUORATE_ASSERT(offset_ <= segment_bytes_, "a batch ends within its segment");
  QUORATE_ASSERT(!zero_filler_.is_active() || offset_ <= zero_filler_.start(),
                 "zeros never overwrite a batch");
  ++next_batch_;
  run_write(std::move(write));
}

// Takes from the queue what fits into one batch.
void Writer::gather(Write* write) {
  write->file = file_;
  write->header.salt = salt_;
  write->header.number = next_batch_;
  write->header.offset = offset_;
  write->bytes = std::move(idle_bytes_);
  begin_batch(&write->bytes);
  uint64_t left = room();
  if (zero_filler_.is_active()) left = std::min(left, zero_filler_.start() - offset_);
  bool first = true;
  while (!queue_.empty()) {
    Request& front = queue_.front();
    if (!first) {
      bool stop = front.mark || (!front.own() && spares_.empty()) ||
                  write->bytes.size() + front_bytes(front) > std::min(left, options_.batch_bytes) ||
                  objection(front) != nullptr || buggify("wal: a batch for one request");
      if (stop) break;
    }
    first = false;
    if (!put(&front, write, left)) break;
    write->answers.push_back({std::move(front.done), {state_.terms.last()}});
    queue_.pop_front();
  }
  write->last = state_.terms.last();
  write->start = state_.terms.start();
  sealed_ = write->bytes.size() == kBatchFixed;
}

// Adds as much of the request as fits. True: all of it is in now.
bool Writer::put(Request* r, Write* write, uint64_t left) {
  RecordWriter out(&write->bytes);
  Batch& b = r->batch;
  if (!std::exchange(r->begun, true)) {
    if (b.metadata) out.metadata(*b.metadata), state_.metadata = *b.metadata;
    if (b.base) {
      bool restart = state_.restarts_behind(*b.base);
      out.base(*b.base, restart);
      const char* wrong = state_.set_base(*b.base, restart);
      QUORATE_ASSERT(wrong == nullptr, "a base that restarts when it must always fits");
    }
    if (r->start.index.value != 0) out.position(RecordType::kStart, r->start), state_.set_start(r->start);
    if (b.hard_state) out.hard_state(*b.hard_state), state_.hard_state = *b.hard_state;
    if (b.members) out.members(*b.members), state_.members = *b.members;
  }
  uint64_t most = std::min(left, max_batch_bytes_);
  uint64_t limit = std::min(most, options_.batch_bytes);
  for (; r->written < b.entries.size(); ++r->written) {
    const raft::Entry& e = b.entries[r->written];
    bool empty = write->header.first_index.value == 0;  // the first entry may exceed the usual size
    if (padded(write->bytes.size() + kEntryFixed + e.data.size()) > (empty ? most : limit)) return false;
    if (empty) write->header.first_index = e.index;
    out.entry(e);
    state_.add({e.index, e.term});
    auto& highest = segments_.back().highest_entry;
    highest = std::max(highest, e.index);
  }
  return true;
}

// The blocking part: one write, one sync.
void Writer::perform(Write* write) {
  finish_batch(&write->bytes, write->header);
  const uint64_t write_began = now();
  const uint64_t running_before = options_.running_ns != nullptr ? options_.running_ns->load() : 0;
  write->status = write->file->write_at(write->header.offset, {write->bytes.data(), write->bytes.size()});
  write->no_space = write->status.code() == Code::kNoSpace;
  if (!write->status) return;
  uint64_t began = now();
  write->write_ns = began - write_began;
  write->status = directory_.sync(write->file.get());
  write->sync_ns = now() - began;
  if (options_.running_ns != nullptr) write->running_ns = options_.running_ns->load() - running_before;
}

void Writer::run_write(std::shared_ptr<Write> write) {
  auto finish = [self = shared_from_this(), write] {
    if (!self->closed_) self->finish_write(write.get());
  };
  if (inline_allowed_ && inline_gate_.open() && !buggify("wal: a helper instead of an inline sync")) {
    ++stats_.inline_syncs;
    perform(write.get());
    runtime_.executor->defer(finish);
    return;
  }
  runtime_.executor->offload(
      Lane::kWal, [self = shared_from_this(), write] { self->perform(write.get()); }, finish);
}

// On a copy-on-write file system even a write into preallocated space can run out of space. No sync has
// failed, so the file is still sound. The next batch takes this one's number and offset and overwrites its
// header; until then recovery sees a torn tail.
void Writer::undo_write(Write* write) {
  state_ = state_before_batch_;
  sealed_ = write->was_sealed;
  offset_ = write->header.offset;
  next_batch_ = write->header.number;
  full_text_ = write->status.text();
  for (Answer& a : write->answers) refuse_unwritten(std::move(a.done));
  refuse_all(write->status.text());
  pump();
}

void Writer::finish_write(Write* write) {
  QUORATE_ASSERT(busy_ && write->header.number + 1 == next_batch_ && write->header.salt == salt_,
                 "the batch is the last one of the active segment");
  busy_ = false;
  set_waiting_since(0);
  if (write->no_space) return undo_write(write);
  if (!write->status.ok()) {
    fail(write->status);
    for (Answer& a : write->answers)
      if (a.done) a.done(failure_, a.appended);
    return;
  }
  ++stats_.batches;
  ++stats_.syncs;
  stats_.bytes_written += write->bytes.size();
  zero_filler_.on_batch(write->bytes.size());
  const uint64_t keep = sealed_ ? kBytesKept : kBytesKeptWhileBusy;  // an empty batch marks an idle log
  if (write->bytes.capacity() <= keep) idle_bytes_ = std::move(write->bytes);
  stats_.last_sync_ns = write->sync_ns;
  if (const uint64_t took = write->write_ns + write->sync_ns; took > 100'000'000) {
    ++stats_.slow_syncs;
    // If the process hardly ran in that time, it was paused, and the disk is not to blame.
    stats_.last_slow_sync_ns = write->running_ns && 2 * *write->running_ns < took ? *write->running_ns : took;
  }
  if (options_.metrics != nullptr) {
    options_.metrics->write_duration.observe(write->write_ns);
    options_.metrics->sync_duration.observe(write->sync_ns);
  }
  recent_max_.add(now(), write->sync_ns);
  inline_gate_.add(write->sync_ns);
  QUORATE_ASSERT(write->last == last(), "the log accepts nothing while a batch is written");
  durable_ = write->last;
  durable_start_ = write->start.index;
  // Callbacks append: what they add waits for the next batch together with what is queued.
  busy_ = true;
  auto self = shared_from_this();
  for (Answer& a : write->answers)
    if (a.done && !closed_) a.done(Status(), a.appended);
  busy_ = false;
  if (closed_) return;
  maintain();
  pump();
}

// ---- Beside the end
// --------------------------------------------------------------------------------------------

void Writer::maintain() {
  drop_released();
  if (!failed()) zero_filler_.fill_ahead(offset_);
  claim_ahead();
}

void Writer::read(const EntryRange& range, const ReadCursor& cursor, uint64_t bytes, ReadDone done) {
  const auto reaches = [&](const SegmentInfo& segment) { return segment.highest_entry >= range.first; };
  ReadCursor from{.sequence = segments_.back().sequence};
  if (const std::optional<uint64_t> retained = retained_.find(range.first)) {
    from.sequence = *retained;
  } else if (auto live = std::ranges::find_if(segments_, reaches); live != segments_.end()) {
    from.sequence = live->sequence;
  }
  if (cursor.next == range.first && cursor.sequence >= from.sequence) from = cursor;
  auto result = std::make_shared<ReadResult>();
  jobs_.run_retrying(
      Lane::kRead,
      [d = directory_, range, from, last = segments_.back().sequence, bytes, result] {
        return read_range(d, range, from, last, bytes, result.get());
      },
      [result, done = std::move(done)](const Status& s) mutable { done(s, std::move(*result)); });
}

void Writer::release(Index index) {
  if (index <= released_) return;
  QUORATE_ASSERT(index <= std::max(durable_.index, durable_start_),
                 "release of entries that are not durable");
  released_ = index;
  drop_released();
  pump();
}

// First a record that the log begins later, then, once that is durable, the segments that it does not need.
void Writer::drop_released() {
  if (failed() || segments_.size() < 2) return;
  if (segments_.front().highest_entry <= durable_start_) {
    if (!recycling_) recycle_front();
    return;
  }
  Position start{std::min(released_, durable_.index), Term(0)};
  if (start_queued_ || segments_.front().highest_entry > start.index ||
      start.index <= state_.terms.start().index || start.index > state_.terms.last().index)
    return;
  start.term = state_.terms.term_at(start.index);
  Request request;
  request.start = start;
  start_queued_ = true;
  request.done = [this](const Status&, const Appended&) { start_queued_ = false; };
  queue_.push_back(std::move(request));
}

void Writer::recycle_front() {
  recycling_ = true;
  SegmentInfo front = segments_.front();
  bool keep = spares_.wants_more() && front.bytes == options_.segment_bytes &&
              !buggify("wal: a segment is removed instead of recycled");
  uint64_t number = spares_.new_number();
  auto fate = std::make_shared<std::optional<SegmentDirectory::Fate>>();
  jobs_.run_retrying(
      Lane::kBulk,
      [d = directory_, front, spare = keep ? std::optional(number) : std::nullopt, fate,
       space = retained_.space_to_keep(front)] {
        return d.release(front.sequence, space, spare, fate.get());
      },
      [this, front, number, fate](const Status& s) {
        recycling_ = false;
        if (!s.ok()) {
          // Nothing is lost: the next batch tries again. A directory that cannot be synced shows at the next
          // rotation at the latest.
          if (now() < next_release_warning_ns_) return;
          next_release_warning_ns_ = now() + 10 * kSecond;
          return log_warn(runtime_.log, s.text());
        }
        QUORATE_ASSERT(segments_.size() > 1 && segments_.front().sequence == front.sequence,
                       "segments are released in order, and never the active one");
        segments_.pop_front();
        if (*fate == SegmentDirectory::Fate::kRecycled) spares_.add_recycled(number);
        retained_.on_released(front, *fate == SegmentDirectory::Fate::kRetained);
        drop_released();
        pump();
      });
}

void Writer::claim_ahead() {
  // An older segment will be released and recycled, which beats a new file: its blocks are written already.
  if (segments_.size() > 1 && !spares_.empty() && !retained_.is_enabled()) return;
  if (!failed() && offset_ >= segment_bytes_ / 2) spares_.create_ahead();
}

}  // namespace quorate::wal
