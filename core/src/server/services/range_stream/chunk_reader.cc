#include "server/services/range_stream/chunk_reader.h"

#include "base/assert.h"
#include "server/rpc/service_context.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

constexpr uint64_t kIdleCursorNs = 1'000'000'000;

}  // namespace

ChunkReader::ChunkReader(ServiceContext& context) : context_(context), scope_(context.runtime().executor) {}

ChunkReader::~ChunkReader() {
  if (cursor_ != nullptr) cursor_->cancel();
}

void ChunkReader::read(const Rest& rest, uint64_t max_bytes, Done done) {
  QUORATE_ASSERT(!done_ && rest.records > 0, "chunks are read one at a time, up to the last");
  const auto keep = shared_from_this();
  done_ = std::move(done);
  if (!ahead_.empty()) return on_fetched({.encoded = std::exchange(ahead_, {})});
  if (!is_fetching_) fetch(rest, max_bytes);
}

void ChunkReader::read_ahead(const Rest& rest, uint64_t max_bytes) {
  if (is_fetching_ || !ahead_.empty()) return;
  ahead_memory_ = context_.limits().kept_records->try_reserve(max_bytes);
  if (ahead_memory_) fetch(rest, max_bytes);
}

void ChunkReader::fetch(const Rest& rest, uint64_t max_bytes) {
  constexpr uint32_t kRecordsField = 2;
  const bool is_new = cursor_ == nullptr;
  if (is_new) {
    cursor_ = context_.store().cursor(rest.query);
    scope_.after(kIdleCursorNs, [this] { release_if_idle(); });
  }
  // The cursor is past a chunk that could not be sent. The totals spare the new one a walk over all keys.
  if (is_new || cursor_records_ != rest.records) {
    const mvcc::RangeTotals totals{.records = rest.records, .bytes = rest.stream_bytes};
    cursor_ = cursor_->beside(rest.query, &totals);
    if (cursor_ == nullptr) return on_fetched({mvcc::ReadError::kStopped});
    cursor_->encode_as(kRecordsField);
    cursor_records_ = rest.records;
  }
  is_fetching_ = true;
  cursor_->next(max_bytes, [weak = weak_from_this()](const mvcc::Fetched& chunk) {
    if (const auto self = weak.lock()) self->on_fetched(chunk);
  });
}

void ChunkReader::on_fetched(const mvcc::Fetched& chunk) {
  is_fetching_ = false;
  fetched_ns_ = context_.now_ns();
  if (!done_ && !chunk.encoded.empty()) {
    ahead_ = chunk.encoded;
    return;
  }
  ahead_memory_.reset();
  if (!done_) {
    cursor_records_ = 0;  // the records are only borrowed, so read() fetches them again
    return;
  }
  std::vector<mvcc::Record> records;
  for (wire::FieldReader fields({chunk.encoded.chars(), chunk.encoded.size()}); fields.next();)
    records.emplace_back(fields.bytes().data(), fields.bytes().size());
  mvcc::Fetched complete = chunk;
  if (!records.empty()) complete.records = records;
  cursor_records_ -= std::ssize(complete.records);
  std::exchange(done_, nullptr)(complete);
}

void ChunkReader::release_if_idle() {
  const uint64_t idle_ns = is_fetching_ ? 0 : context_.now_ns() - fetched_ns_;
  if (idle_ns < kIdleCursorNs) return scope_.after(kIdleCursorNs - idle_ns, [this] { release_if_idle(); });
  cursor_ = nullptr;
  ahead_ = {};
  ahead_memory_.reset();
}

}  // namespace quorate::server
