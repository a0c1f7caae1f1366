// A call that the server makes of itself, for a client's call that is made of others. It comes in by the door
// that clients use: their limits and time-outs hold for it, and the leader is asked where it must be.
//
// [loop]
#pragma once

#include <memory>

#include "api/errors.h"
#include "api/method.h"
#include "flow/reservation.h"
#include "quorate/base/function.h"
#include "quorate/plugin/transport.h"
#include "quorate/runtime.h"
#include "server/rpc/caller.h"
#include "wire/codec.h"

namespace quorate::server {

class ServiceContext;
struct Outcome;

// Gets the outcome of an internal call's entry when this member applies it, even after the call has timed
// out. It runs within the apply, so it must start nothing. It is destroyed once no outcome can come.
using OnApplied = UniqueFunction<void(const Outcome&)>;

class OwnCall final : public plugin::Counted<plugin::ServerWriter>, public plugin::LongMessage {
 public:
  // Called in turns of their own, in order; `end` last.
  struct Reader {
    UniqueFunction<void(const plugin::Buffer& message)> message;
    UniqueFunction<void(const api::RpcError&)> end;
    OnApplied applied;  // optional
    // Optional, with Client::passed_to: a long message of this size begins.
    UniqueFunction<void(uint64_t)> size;
  };
  // `connection` pays for the memory; `passed_to`: messages are not put together, since the reader hands them
  // to that writer: it is given their pieces at once, and they wait while that one's client does not read.
  // Either may be null. A message of more than `most_bytes`
  // is not put together: the call ends with Unavailable.
  struct Client {
    plugin::Connection* connection = nullptr;
    plugin::ServerWriter* passed_to = nullptr;
    uint64_t most_bytes = UINT64_MAX;
  };
  static plugin::Ref<OwnCall> start(ServiceContext& context, Caller caller, api::MethodId method,
                                    const plugin::Buffer& request, Reader reader, const Client& client);

  static api::RpcError too_large();  // see Client::most_bytes

  // Takes Reader::applied from a call's writer. Empty if it has none, or is no OwnCall.
  static OnApplied take_on_applied(plugin::ServerWriter& writer);

  // The reader hears nothing any more. A change that was proposed already is made all the same.
  void cancel();
  // That client reads again.
  void on_writable();

  // ---- ServerWriter: for the call's own service
  void headers(plugin::View<plugin::Header>) noexcept override {}
  void write(plugin::View<plugin::Buffer> message) noexcept override;
  uint64_t queued_bytes() noexcept override { return passed_to_ ? passed_to_->queued_bytes() : 0; }
  void request(uint64_t messages) noexcept override {
    if (passed_to_ && messages == 0) passed_to_->request(0);
  }
  void* query(const char* id) noexcept override;
  void begin(uint64_t size) noexcept override;
  void piece(plugin::View<plugin::Buffer> bytes) noexcept override;
  void finish(uint32_t code, plugin::ByteView text, plugin::View<plugin::Header>) noexcept override;

  OwnCall(Executor* executor, Reader reader, const Client& client);

 private:
  void deliver(plugin::Buffer message);
  void let_go(plugin::EndCause cause);

  Executor* executor_;
  std::shared_ptr<Reader> reader_;  // null: cancelled
  const plugin::Ref<plugin::Connection> connection_;
  plugin::Ref<plugin::ServerWriter> passed_to_;
  plugin::Ref<plugin::StreamReader> asked_;
  const uint64_t most_bytes_;
  plugin::Buffer long_;       // being put together
  flow::Reservation memory_;  // of it
  uint8_t* fill_ = nullptr;
  uint64_t left_ = 0;
};

// A unary call of that kind. `done` gets the answer, which has a header, or an error; `connection`, which may
// be null, pays for it until then.
template <typename Response, typename Request>
plugin::Ref<OwnCall> ask(ServiceContext& context, const Caller& caller, api::MethodId method,
                         const Request& request, plugin::Connection* connection,
                         UniqueFunction<void(const api::RpcError&, const Response&)> done,
                         OnApplied applied = nullptr) {
  auto answer = std::make_shared<plugin::Buffer>();
  return OwnCall::start(context, caller.internal(), method, wire::encode_to_buffer(request),
                        {[answer](const plugin::Buffer& message) { *answer = message; },
                         [answer, done = std::move(done)](const api::RpcError& error) mutable {
                           wire::Arena arena;
                           Response response;
                           const std::string_view bytes(answer->chars(), answer->size());
                           const bool whole =
                               wire::decode(&response, bytes, arena) == wire::DecodeError::kNone &&
                               response.header != nullptr;
                           if (error.ok() && !whole)
                             return done(api::untranslated("etcdserver: undecodable answer"), Response());
                           done(error, response);
                         },
                         std::move(applied)},
                        {.connection = connection});
}

}  // namespace quorate::server
