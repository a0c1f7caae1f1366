// Writes the responses of one Watch call, and makes its watch::Stream wait while the connection has no
// memory. The methods have the contracts of those of watch::StreamSink with the same names.
//
// Events need more free memory than they take. A client may stop reading its watches, and some memory must
// then be left for its other calls. A stream that has waited keeps its grant while it reads its events again,
// so it does not lose its place.
//
// A large response goes out in pieces. If the transport cannot take pieces, it is assembled and charged here.
//
// [loop] A WatchOutput is a temporary view of the call. Its state is in the call's WatchExtras.
#pragma once

#include "base/lazy.h"
#include "server/rpc/call.h"
#include "watch/stream.h"
#include "wire/writer.h"

namespace quorate::server {

struct WatchExtras;

class WatchOutput {
 public:
  class State {
    friend class WatchOutput;
    flow::Grant grant_;
    wire::Writer whole_;  // the response that is being assembled
    flow::Reservation whole_memory_;
    uint64_t missing_bytes_ = 0;  // of `whole_`
    bool waits_for_memory_ = false;
  };

  // `stream` is null once the call has ended.
  WatchOutput(Call& call, watch::Stream* stream, Lazy<WatchExtras>& extras)
      : call_(call), stream_(stream), extras_(extras) {}

  // ---- Memory
  bool has_room(uint64_t bytes);
  bool takes_only_pieces(uint64_t bytes) const;
  bool may_begin(uint64_t size);
  void release_grant();
  // The call has ended.
  void release_memory();

  // ---- Responses
  void send(plugin::View<plugin::Buffer> message);
  // A response that is assembled here is charged to `account`, which may be null.
  void begin(uint64_t size, flow::Account* account);
  void piece(const plugin::Buffer& bytes);

 private:
  State& state();
  const flow::Grant& grant() const;
  void use_grant(uint64_t bytes);
  flow::Demand demand_for_events(uint64_t bytes) const;
  void wait_for_memory(flow::Demand demand);

  Call& call_;
  watch::Stream* const stream_;
  Lazy<WatchExtras>& extras_;
};

}  // namespace quorate::server
