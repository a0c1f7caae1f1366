// Sends a response that is too large to be held in memory, or for which the connection has no memory now. Its
// records are read while it is sent, a little ahead of the client. So a client that reads gets all that it
// asked for, as from etcd, and one that does not costs little. Later writes do not change what it sends.
//
// This class does the waiting, and leaves the rest to its parts:
//
//   1. ResponseCursors measures each range, and lay_out() makes the layout.
//   2. The response waits until the caller's limits allow its size.
//   3. For each section that the LayoutWalker comes to, it waits for memory and then for a permit, and reads
//      a part. The ResponseSender passes that on, and reports whether to wait for the client or for memory.
//
// No permit and no grant is held while it waits for the client or for memory. Only the client's deadline
// limits those waits, except that one for the memory of a whole response, as for JSON, or of a large request
// ends after 6 s. If a read fails, the message stays incomplete and the call ends with the error.
//
// [loop] The call owns it until the call ends. Callbacks that come later do nothing.
#pragma once

#include <memory>
#include <vector>

#include "runtime/semaphore.h"
#include "server/rpc/long_response/layout_walker.h"
#include "server/rpc/long_response/response_cursors.h"
#include "server/rpc/long_response/response_sender.h"

namespace quorate::server {

class LongResponse : public std::enable_shared_from_this<LongResponse> {
 public:
  // For operations that have run. `revision` is that of the header. The permit is the one that the request
  // was admitted with, and is released once the first records are sent, or before a wait for the client,
  // memory or a limit.
  static void send(UnaryCall& call, int64_t revision, std::vector<ResponseOp> ops, Permit admission = {});
  // For a Range whose result has a cursor.
  static void send(UnaryCall& call, const mvcc::RangeQuery& query, const mvcc::RangeResult& result);

  // Only for std::make_shared.
  LongResponse(UnaryCall& call, int64_t revision, Permit admission);
  ~LongResponse() { cursors_.cancel(); }

 private:
  static std::shared_ptr<LongResponse> create(UnaryCall& call, int64_t revision, Permit admission);
  template <auto kMethod>
  auto callback();
  template <auto kMethod>
  void post();
  void fail(mvcc::ReadError error, const std::string& text);

  void measure();
  void on_measured(const mvcc::RangeTotals& totals);
  void begin();
  void begin_with(flow::Grant grant);

  void advance();
  void read_part();
  void read_part_with(Permit permit);
  void on_part(const mvcc::Fetched& part);
  template <typename Send>
  void send_pieces(const Send& send);

  void wait_for_client();
  void on_writable();
  void wait_for_memory();
  void on_memory(flow::Grant grant);
  void resume();

  const plugin::Ref<UnaryCall> call_;
  const int64_t revision_;
  ResponseCursors cursors_;
  LayoutWalker walker_;
  ResponseSender sender_;
  flow::Grant grant_;  // from a wait for memory until the next pieces are sent
  Permit admission_;
  bool waits_for_client_ = false;
};

}  // namespace quorate::server
