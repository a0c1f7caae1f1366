// Gives the bytes of a long response to the transport, no faster than the client reads them.
//
// Records arrive in parts, as the store reads them, and usually leave in pieces of a few KiB. If the client
// falls behind within a part, the sender keeps that part while Limits::kept_records has memory for it.
// Otherwise it drops the part, which must then be read again. A client that reads nothing thus costs little.
//
// A response is assembled whole instead if it is small after all, or if the transport cannot take pieces.
//
// [loop] It never waits: it reports to its owner what to wait for. It borrows the call.
#pragma once

#include <optional>
#include <string_view>

#include "mvcc/store.h"
#include "runtime/in_pieces.h"
#include "server/rpc/call.h"
#include "wire/writer.h"

namespace quorate::server {

class ResponseSender {
 public:
  // After any result but the first, the part goes on with send_kept_part(), or is passed to send_part()
  // again.
  enum class Result : uint8_t {
    kSent,
    kYield,          // it has sent its share for this iteration of the loop
    kWaitForClient,  // until UnaryCall::on_writable()
    kWaitForMemory,
  };

  explicit ResponseSender(UnaryCall& call);

  // Begins a response of that size. Returns false if it must be assembled whole, and has no memory for that
  // now.
  bool begin(uint64_t size, const flow::Grant& grant);
  bool is_whole() const { return is_whole_; }
  void send_outline(std::string_view bytes);
  // Ends the call. The arguments describe the response for the metrics and the log.
  void finish(std::string_view outline, uint64_t size, int64_t records);

  // How large the next part should be, between `read_bytes` and `unread_bytes` of its section.
  uint64_t part_bytes(uint64_t read_bytes, uint64_t unread_bytes, const flow::Grant& grant) const;
  // Each record of the part becomes a protobuf field with that number. REQUIRES: is_whole().
  void append_part(const mvcc::Fetched& part, uint32_t field);
  // The same, in pieces. It uses up the grant. REQUIRES: !is_whole() and !has_kept_part().
  Result send_part(const mvcc::Fetched& part, uint32_t field, flow::Grant& grant);
  // REQUIRES: has_kept_part().
  Result send_kept_part(flow::Grant& grant);
  bool has_kept_part() const { return kept_memory_.has_value(); }
  bool has_dropped_part() const { return has_dropped_part_; }

 private:
  // Borrowed bytes in two spans, so that a large record need not be copied to put its tag in front of it.
  struct Bytes {
    std::string_view head, body;
    uint64_t size() const { return head.size() + body.size(); }
    plugin::Buffer copy(uint64_t offset, uint64_t size) const;
  };
  Result send_pieces(const Bytes& part, flow::Grant& grant);
  Result pause(const Bytes& part, Result reason);

  UnaryCall& call_;
  plugin::LongMessage* const message_;  // null if the transport cannot take pieces
  bool is_whole_ = false;
  bool has_dropped_part_ = false;
  wire::Writer whole_;
  plugin::Buffer part_;      // encoded; empty while the store still has its bytes
  uint64_t sent_bytes_ = 0;  // of the current part
  std::optional<flow::Reservation> kept_memory_;
  const InPieces in_pieces_;
};

}  // namespace quorate::server
