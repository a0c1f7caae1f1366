#include "server/services/range_stream/chunk_sender.h"

#include "base/assert.h"
#include "server/rpc/pieces.h"
#include "server/rpc/service_context.h"

namespace quorate::server {
namespace {

// The fields of a RangeResponse before and after its records.
struct Envelope {
  enum Field : uint32_t { kRangeResponse = 1, kRecords = 2, kMore = 3, kCount = 4 };

  Envelope(ServiceContext& context, bool more, const std::optional<ChunkSender::Totals>& totals) {
    if (!totals) return;
    context.header().write(head, totals->revision, context.term());
    tail.varint_field(kMore, more);
    tail.varint_field(kCount, static_cast<uint64_t>(totals->count));
  }
  wire::Writer head, tail;
};

}  // namespace

bool ChunkSender::has_memory(uint64_t bytes, flow::Grant& grant) {
  if (stream_.flow().may_send({bytes}, grant)) return true;
  stream_.flow().wait_to_send({is_in_pieces() ? stream_.flow().bytes_to_wait_for(bytes) : bytes}, {}, resume_,
                              flow::give_up(grant));
  return false;
}

bool ChunkSender::is_writable() {
  waits_for_client_ = stream_.flow().has_much_queued();
  return !waits_for_client_;
}

void ChunkSender::on_writable() {
  if (std::exchange(waits_for_client_, false)) resume_({});
}

void ChunkSender::send(const RangeChunk& chunk, const std::optional<Totals>& totals) {
  QUORATE_ASSERT(!is_in_pieces(), "messages do not overlap");
  Envelope fields(stream_.context(), chunk.more, totals);
  if (chunk.encoded.empty()) {
    for (const mvcc::Record& record : chunk.records)
      fields.head.message_field(Envelope::kRecords, {record.chars(), record.size});
  }
  const uint64_t size = fields.head.size() + chunk.encoded.size() + fields.tail.size();
  wire::Writer message;
  message.message_header(Envelope::kRangeResponse, size);
  stream_.count_sent(message.size() + size);
  std::vector<plugin::Buffer> buffers{message.take(), fields.head.take(), chunk.encoded, fields.tail.take()};
  std::erase_if(buffers, [](const plugin::Buffer& buffer) { return buffer.empty(); });
  stream_.writer().write({buffers.data(), buffers.size()});
  if (totals) stream_.finish_ok();
}

bool ChunkSender::needs_pieces(const RangeChunk& chunk, uint64_t bytes) const {
  return bytes > kPartBytes && chunk.records.size() == 1 && stream_.long_message() != nullptr;
}

void ChunkSender::begin_pieces(const RangeChunk& chunk, const std::optional<Totals>& totals) {
  QUORATE_ASSERT(!is_in_pieces() && chunk.records.size() == 1, "one record at a time goes out in pieces");
  Envelope fields(stream_.context(), chunk.more, totals);
  fields.head.message_header(Envelope::kRecords, chunk.records[0].size);
  const uint64_t rest = chunk.records[0].size + fields.tail.size();
  wire::Writer message;
  message.message_header(Envelope::kRangeResponse, fields.head.size() + rest);
  message.append(fields.head.view());
  stream_.count_sent(message.size() + rest);
  stream_.long_message()->begin(message.size() + rest);
  add_piece(message.take());
  pieces_ = std::make_unique<Pieces>();
  pieces_->tail = fields.tail.take();
  pieces_->is_last = totals.has_value();
}

bool ChunkSender::send_pieces(const mvcc::Record& record, flow::Grant& grant) {
  while (pieces_->sent < record.size) {
    if (!is_writable() || !has_memory(kPartBytes, grant)) {
      keep(record);
      return false;
    }
    const uint64_t size = std::min(kPieceBytes, record.size - pieces_->sent);
    add_piece(plugin::Buffer::copy_of({record.data + pieces_->sent, size}));
    grant.use(size);
    pieces_->sent += size;
    if (stream_.ended()) return false;
  }
  const std::unique_ptr<Pieces> done = std::move(pieces_);
  if (!done->tail.empty()) add_piece(done->tail);
  if (done->is_last) stream_.finish_ok();
  return !stream_.ended();
}

void ChunkSender::keep(const mvcc::Record& record) {
  if (pieces_->memory) return;
  pieces_->memory = stream_.context().limits().kept_records->try_reserve(record.size);
  if (pieces_->memory) pieces_->record = plugin::Buffer::copy_of({record.data, record.size});
}

}  // namespace quorate::server
