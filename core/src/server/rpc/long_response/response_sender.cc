#include "server/rpc/long_response/response_sender.h"

#include <algorithm>

#include "base/assert.h"
#include "server/rpc/pieces.h"
#include "server/rpc/service_context.h"

namespace quorate::server {
namespace {

plugin::Buffer encode_part(const mvcc::Fetched& part, uint32_t field) {
  if (!part.encoded.empty()) return part.encoded;
  wire::Writer out(encoded_size(part.records));
  for (const mvcc::Record& record : part.records) out.message_field(field, {record.chars(), record.size});
  return out.take();
}

}  // namespace

ResponseSender::ResponseSender(UnaryCall& call)
    : call_(call), message_(call.long_message()), in_pieces_(call.context().limits().piecewise_responses) {}

bool ResponseSender::begin(uint64_t size, const flow::Grant& grant) {
  const bool fits = call_.flow().may_send({size}, grant);
  if (message_ == nullptr) {
    if (!fits) return false;
    call_.flow().charge(size);  // other responses ask for memory while this one is assembled
  }
  is_whole_ = message_ == nullptr || (fits && size <= kPartBytes);
  if (is_whole_) {
    whole_ = wire::Writer(size);
  } else {
    call_.release_slot();
    message_->begin(size);
  }
  return true;
}

void ResponseSender::send_outline(std::string_view bytes) {
  if (bytes.empty()) return;
  if (is_whole_) return whole_.append(bytes);
  call_.send_piece(*message_, plugin::Buffer::copy_of({bytes.data(), bytes.size()}));
}

void ResponseSender::finish(std::string_view outline, uint64_t size, int64_t records) {
  QUORATE_ASSERT(!has_kept_part() && !has_dropped_part_, "the last part has been sent");
  if (is_whole_) return call_.reply(whole_.take());
  call_.finish_slowly(plugin::Buffer::copy_of({outline.data(), outline.size()}), size, records);
}

// Each part can cost a trip to a worker thread, and so an iteration of a busy loop. So parts grow with what
// the client has taken, while few responses are under way.
uint64_t ResponseSender::part_bytes(uint64_t read_bytes, uint64_t unread_bytes,
                                    const flow::Grant& grant) const {
  constexpr uint64_t kMaxBytes = 1U << 20;
  const NodeOptions& options = call_.context().options();
  const uint64_t share = options.budget.long_responses(options.worker_threads) / in_pieces_.responses();
  // Not for the last part: while that waits for the client, the response no longer counts for the shares.
  const bool grows_quickly =
      options.worker_threads != 0 || (unread_bytes > kMaxBytes && call_.flow().is_proven_reader());
  const uint64_t large = grows_quickly ? std::min<uint64_t>({kMaxBytes, share, 32 * read_bytes})
                                       : std::min<uint64_t>({256u << 10, share, 2 * read_bytes});
  if (large <= kPartBytes) return std::min(kPartBytes, in_pieces_.most_in_turn());
  // After a wait the part should fit into the grant, although it may be a record larger than was asked.
  return grant ? std::clamp(grant.bytes() / 8 * 7, kPartBytes, large) : large;
}

void ResponseSender::append_part(const mvcc::Fetched& part, uint32_t field) {
  QUORATE_ASSERT(is_whole_, "the response is assembled here");
  const plugin::Buffer encoded = encode_part(part, field);
  whole_.append({encoded.chars(), encoded.size()});
}

ResponseSender::Result ResponseSender::send_part(const mvcc::Fetched& part, uint32_t field,
                                                 flow::Grant& grant) {
  QUORATE_ASSERT(!is_whole_ && !has_kept_part(), "parts are sent one after the other");
  has_dropped_part_ = false;
  // A large record comes alone, and is sent from the store's own bytes.
  if (part.records.size() == 1) {
    const mvcc::Record& record = part.records[0];
    wire::Writer head;
    head.message_header(field, record.size);
    return send_pieces({head.view(), {record.chars(), record.size}}, grant);
  }
  plugin::Buffer encoded = encode_part(part, field);
  // A client that keeps up gets a large part without a copy.
  if (encoded.size() > kPartBytes && sent_bytes_ == 0 && !call_.flow().has_much_queued() &&
      call_.flow().may_send({encoded.size()}, grant)) {
    call_.send_piece(*message_, encoded);
    return Result::kSent;
  }
  part_ = std::move(encoded);
  return send_pieces({{}, {part_.chars(), part_.size()}}, grant);
}

ResponseSender::Result ResponseSender::send_kept_part(flow::Grant& grant) {
  QUORATE_ASSERT(has_kept_part(), "the part is in memory");
  return send_pieces({{}, {part_.chars(), part_.size()}}, grant);
}

// Pieces are copies, so that the first bytes in the transport's queue do not keep a whole part in memory.
ResponseSender::Result ResponseSender::send_pieces(const Bytes& part, flow::Grant& grant) {
  const uint64_t sent_before = sent_bytes_;
  for (int pieces = 0; sent_bytes_ < part.size(); ++pieces) {
    if (in_pieces_.is_enough(sent_bytes_ - sent_before, kPieceBytes)) return pause(part, Result::kYield);
    if (call_.flow().has_much_queued()) return pause(part, Result::kWaitForClient);
    // At least two pieces go at a time, since a pause may cost another read of the part.
    if (pieces % 2 == 0 && !call_.flow().may_send({kPartBytes}, grant))
      return pause(part, Result::kWaitForMemory);
    const uint64_t size = std::min(kPieceBytes, part.size() - sent_bytes_);
    call_.send_piece(*message_, part.copy(sent_bytes_, size));
    grant.use(size);
    sent_bytes_ += size;
  }
  sent_bytes_ = 0;
  part_ = plugin::Buffer();
  kept_memory_.reset();
  return Result::kSent;
}

// Keeps or drops the part.
ResponseSender::Result ResponseSender::pause(const Bytes& part, Result reason) {
  if (has_kept_part()) return reason;
  kept_memory_ = call_.context().limits().kept_records->try_reserve(part.size());
  has_dropped_part_ = !has_kept_part();
  if (has_dropped_part_) {
    part_ = plugin::Buffer();
  } else if (part_.empty()) {
    part_ = part.copy(0, part.size());
  }
  return reason;
}

plugin::Buffer ResponseSender::Bytes::copy(uint64_t offset, uint64_t size) const {
  wire::Writer out(size);
  if (offset < head.size()) out.append(head.substr(offset, size));
  out.append(body.substr(std::max(offset, head.size()) - head.size(), size - out.size()));
  return out.take();
}

}  // namespace quorate::server
