#include "server/services/range_stream/chunk_source.h"

#include "base/assert.h"
#include "server/rpc/service_context.h"
#include "server/services/range_stream/range_page.h"
#include "server/state/txn.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

std::string key_of(const mvcc::Record& record) {
  wire::FieldReader fields({record.chars(), record.size});
  while (fields.next()) {
    if (fields.number() == 1 && fields.is_bytes()) return std::string(fields.bytes());
  }
  return {};
}

}  // namespace

void ChunkSource::open(const api::RangeRequest& request) {
  QUORATE_ASSERT(key_.empty(), "a stream has one request");
  query_ = to_query(request);
  key_ = request.key;
  range_end_ = request.range_end;
  limit_ = query_.limit <= 0 ? INT64_MAX : query_.limit;
  query_.limit = std::min(ChunkSize::kFirstKeys, limit_);
  is_serializable_ = request.serializable;
}

void ChunkSource::close() {
  reader_ = nullptr;
  page_ = nullptr;
  on_cursor_read_ = nullptr;
}

void ChunkSource::begin_proxied() {
  stream_.set_stage(Call::Stage::kProxied);
  size_.grow_quickly();
}

Semaphore& ChunkSource::choose(bool is_repeat) {
  const Limits& limits = stream_.context().limits();
  if (is_proxied()) return *limits.pages;
  if (reader_ == nullptr && sent_ != 0 && !is_repeat)
    reader_ = std::make_shared<ChunkReader>(stream_.context());
  return *limits.parts;
}

void ChunkSource::read(bool is_repeat, Done done) {
  QUORATE_ASSERT(page_ == nullptr, "chunks are read one at a time");
  if (reader_ != nullptr) return read_cursor(is_repeat, std::move(done));
  query_.interval = api::Interval::of(key_, range_end_);
  query_.max_bytes = query_.limit == 1 ? 0 : size_.max_bytes();
  if (is_proxied()) return read_page(std::move(done));
  stream_.context().store().range(query_,
                                  [this, done = std::move(done)](const mvcc::RangeResult& result) mutable {
                                    if (!stream_.ended()) done(chunk_of(result));
                                  });
}

void ChunkSource::read_ahead() {
  if (reader_ != nullptr) reader_->read_ahead(rest(false), size_.target_bytes());
}

ChunkReader::Rest ChunkSource::rest(bool is_repeat) {
  query_.interval = api::Interval::of(key_, range_end_);
  const int64_t records = std::min(count_, limit_);
  return {query_, records - sent_ + (is_repeat ? 1 : 0),
          sent_bytes_ / static_cast<uint64_t>(sent_) * static_cast<uint64_t>(records)};
}

void ChunkSource::read_cursor(bool is_repeat, Done on_read) {
  on_cursor_read_ = std::move(on_read);
  auto on_fetched = [this](const mvcc::Fetched& fetched) {
    Done done = std::exchange(on_cursor_read_, nullptr);
    if (fetched.error == mvcc::ReadError::kNone && fetched.records.empty())
      return done({.error = api::untranslated("etcdserver: a range changed while it was sent")});
    done({.error = stream_.context().to_error(fetched.error, fetched.text),
          .records = fetched.records,
          .encoded = fetched.encoded,
          .count = count_ - sent_,
          .more = std::ssize(fetched.records) < count_ - sent_});
  };
  reader_->read(rest(is_repeat), is_repeat ? 1 : size_.target_bytes(), std::move(on_fetched));
}

void ChunkSource::read_page(Done done) {
  const api::RangeRequest request{.key = key_,
                                  .range_end = range_end_,
                                  .limit = query_.limit,
                                  .revision = query_.revision,
                                  .sort_order = static_cast<api::RangeRequest::SortOrder>(query_.order),
                                  .sort_target = static_cast<api::RangeRequest::SortTarget>(query_.target),
                                  .serializable = is_serializable_,
                                  .keys_only = query_.keys_only,
                                  .count_only = query_.count_only};
  auto on_page = [this, done = std::move(done)](const RangePage& page) mutable {
    page_ = nullptr;
    done(page.error.ok() && !page.is_too_large ? chunk_of(page.result)
                                               : RangeChunk{page.error, page.is_too_large});
  };
  page_ = read_range_page(stream_, request, query_.max_bytes, std::move(on_page));
}

RangeChunk ChunkSource::chunk_of(const mvcc::RangeResult& result) const {
  return {.error = stream_.context().to_error(result.error, result.text),
          .must_retry = result.cursor != nullptr,
          .records = result.records,
          .count = result.count,
          .more = result.more,
          .current_revision = result.current_revision};
}

bool ChunkSource::is_last(const RangeChunk& chunk) const {
  return query_.count_only || !chunk.more || sent_ + std::ssize(chunk.records) == limit_;
}

bool ChunkSource::accept(const RangeChunk& chunk, uint64_t bytes) {
  if (header_revision_ == 0) {
    header_revision_ = chunk.current_revision;
    if (query_.revision <= 0) query_.revision = chunk.current_revision;
  }
  // A sort target without an order sorts the chunk, whose last key is then not where the next one begins. So
  // a stream of several chunks is in key order. (etcd 3.7 leaves keys out there.)
  if (!is_last(chunk) && query_.target != mvcc::SortTarget::kKey) {
    query_.target = mvcc::SortTarget::kKey;
    return false;
  }
  count_ = sent_ + chunk.count;
  sent_ += std::ssize(chunk.records);
  sent_bytes_ += bytes;
  size_.on_taken(bytes);
  if (stream_.flow().is_proven_reader()) size_.grow_quickly();
  return true;
}

void ChunkSource::advance(const mvcc::Record& last, uint64_t bytes) {
  key_ = key_of(last) + '\0';
  if (is_proxied()) query_.limit = size_.next_keys(query_.limit, bytes);
  query_.limit = std::min(query_.limit, limit_ - sent_);
}

}  // namespace quorate::server
