// The position of a RangeStream, and where its chunks come from: this member's store, or pages that the
// leader serves. All chunks are at the revision of the first one.
//
// [loop] Borrows its parts.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "api/messages.h"
#include "runtime/semaphore.h"
#include "server/rpc/call.h"
#include "server/services/range_stream/chunk_reader.h"
#include "server/services/range_stream/chunk_size.h"

namespace quorate::server {

// Borrowed for one callback.
struct RangeChunk {
  api::RpcError error{};
  bool must_retry = false;  // with fewer keys; it has no records
  std::span<const mvcc::Record> records{};
  plugin::Buffer encoded{};  // the same as fields of a response; may be empty
  int64_t count = 0;         // of the keys from its first one on
  bool more = false;
  int64_t current_revision = 0;  // of a first chunk
};

class ChunkSource {
 public:
  using Done = UniqueFunction<void(const RangeChunk&)>;

  ChunkSource(Call& stream, ChunkSize& size) : stream_(stream), size_(size) {}

  // REQUIRES: the request is valid.
  void open(const api::RangeRequest& request);
  // All chunks are then pages: a disk that is slow to sync may be slow to read, too.
  void begin_proxied();
  bool is_proxied() const { return stream_.stage() == Call::Stage::kProxied; }
  // Cancels a cursor's read, or a page.
  void close();

  // ---- Reading. `is_repeat`: only the record of the last chunk is needed, once more.
  // Chooses where the next chunk comes from. Returns the semaphore of such reads.
  Semaphore& choose(bool is_repeat);
  // `done` may run within the call, and must keep the stream alive.
  void read(bool is_repeat, Done done);
  void read_ahead();
  void ask_for_fewer() { query_.limit = std::max<int64_t>(query_.limit / 2, 1); }
  void ask_for_one() { query_.limit = 1; }

  // ---- The position
  bool is_last(const RangeChunk& chunk) const;
  // Counts a chunk that is about to be sent. False: it must be read again instead.
  bool accept(const RangeChunk& chunk, uint64_t bytes);
  // That chunk has been sent. REQUIRES: it was not the last.
  void advance(const mvcc::Record& last, uint64_t bytes);

  // The keys that are left. Empty before open().
  const std::string& key() const { return key_; }
  const std::string& range_end() const { return range_end_; }
  int64_t header_revision() const { return header_revision_; }
  int64_t count() const { return count_; }
  int64_t sent() const { return sent_; }

 private:
  ChunkReader::Rest rest(bool is_repeat);
  void read_cursor(bool is_repeat, Done on_read);
  void read_page(Done done);
  RangeChunk chunk_of(const mvcc::RangeResult& result) const;

  Call& stream_;
  ChunkSize& size_;
  mvcc::RangeQuery query_{.interval = api::Interval::all()};
  std::string key_, range_end_;
  std::shared_ptr<ChunkReader> reader_;  // from the second chunk on, unless it is proxied
  std::shared_ptr<void> page_;           // in flight
  Done on_cursor_read_;                  // in flight
  uint64_t sent_bytes_ = 0;
  int64_t limit_ = 0, count_ = 0, sent_ = 0, header_revision_ = 0;
  bool is_serializable_ = false;
};

}  // namespace quorate::server
