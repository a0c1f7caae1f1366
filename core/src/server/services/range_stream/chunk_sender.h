// Encodes the chunks of a RangeStream, and sends them as fast as the client reads. A large record goes out in
// pieces, and is read again for the next ones unless there is memory to keep it.
//
// [loop] Borrows the stream.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "server/services/range_stream/chunk_source.h"

namespace quorate::server {

class ChunkSender {
 public:
  // What only the last response has.
  struct Totals {
    int64_t revision = 0, count = 0;
  };

  // `resume` runs at the end of each wait.
  ChunkSender(Call& stream, std::function<void(flow::Grant)> resume)
      : stream_(stream), resume_(std::move(resume)) {}

  // ---- If one of these two returns false, the stream waits.
  bool has_memory(uint64_t bytes, flow::Grant& grant);
  bool is_writable();
  bool waits_for_client() const { return waits_for_client_; }
  void on_writable();

  // ---- The stream is finished after the chunk that has `totals`. REQUIRES of both: !is_in_pieces().
  void send(const RangeChunk& chunk, const std::optional<Totals>& totals);
  // REQUIRES: needs_pieces().
  void begin_pieces(const RangeChunk& chunk, const std::optional<Totals>& totals);

  bool needs_pieces(const RangeChunk& chunk, uint64_t bytes) const;
  bool is_in_pieces() const { return pieces_ != nullptr; }
  // Goes on with that chunk's record. False: the stream waits, or has ended.
  bool send_pieces(const mvcc::Record& record, flow::Grant& grant);
  // Empty unless that record is in memory.
  plugin::Buffer kept_record() const { return pieces_ != nullptr ? pieces_->record : plugin::Buffer(); }

 private:
  struct Pieces {
    uint64_t sent = 0;    // of the record
    plugin::Buffer tail;  // of the message
    bool is_last = false;
    plugin::Buffer record;
    std::optional<flow::Reservation> memory;  // of `record`
  };
  void keep(const mvcc::Record& record);
  void add_piece(const plugin::Buffer& bytes) { stream_.long_message()->piece({&bytes, 1}); }

  Call& stream_;
  const std::function<void(flow::Grant)> resume_;
  std::unique_ptr<Pieces> pieces_;
  bool waits_for_client_ = false;
};

}  // namespace quorate::server
