// A client's call on the server's side: what it asked, when its time is over, and how it is answered.
//
// [loop] Ref-counted by the transport (it is the call's StreamReader) and by whatever work is under way for
// it. Once it has ended, by an answer or by the client, answering again does nothing.
#pragma once

#include <boost/intrusive/list.hpp>
#include <boost/intrusive/set.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "api/errors.h"
#include "api/method.h"
#include "quorate/base/function.h"
#include "quorate/plugin/transport.h"
#include "server/rpc/call_flow.h"
#include "server/rpc/call_usage.h"
#include "server/rpc/caller.h"
#include "server/rpc/quota_hold.h"
#include "telemetry/steps.h"

namespace quorate::telemetry {
struct RpcMetrics;
struct SpanIds;
}  // namespace quorate::telemetry

namespace quorate::server {

class ServiceContext;
class StreamCall;
using telemetry::Step;

using AutoUnlink = boost::intrusive::link_mode<boost::intrusive::auto_unlink>;
using DeadlineHook = boost::intrusive::set_base_hook<AutoUnlink, boost::intrusive::tag<struct DeadlineTag>,
                                                     boost::intrusive::optimize_size<true>>;
using OpenHook = boost::intrusive::list_base_hook<AutoUnlink, boost::intrusive::tag<struct OpenTag>>;

// What a call is made of. Lives for the constructor.
struct NewCall {
  ServiceContext& context;
  const api::Method& method;
  const plugin::CallInfo& info;
  plugin::ServerWriter* writer;
  Caller caller;
};

class Call : public plugin::Counted<plugin::StreamReader>, public DeadlineHook, public OpenHook {
 public:
  explicit Call(const NewCall& call);

  const api::Method& method() const { return api::method(method_); }
  api::MethodId method_id() const { return method_; }
  const Caller& caller() const { return extras_.exists() ? extras_->caller : kAnonymousClient; }
  void set_identity(std::shared_ptr<const auth::Identity> identity) {
    extras_.get_or_create().caller.identity = std::move(identity);
  }
  // The AuthStore::generation() that its request was last checked against.
  bool authorized_at(uint64_t generation) const {
    return auth_generation_ == static_cast<uint32_t>(generation);
  }
  void set_auth_generation(uint64_t generation) { auth_generation_ = static_cast<uint32_t>(generation); }
  ServiceContext& context() { return context_; }
  bool ended() const { return ended_; }
  bool require_leader() const { return require_leader_; }
  // Where the call comes from, until it ends; may be null.
  plugin::Connection* connection() const { return connection_; }
  // Where the call comes from; empty once the transport has let go of it.
  plugin::ByteView remote_address() const;
  // The client's address, also where the call was made or forwarded for it.
  std::string_view remote() const;
  // Keeps remote() beyond the end of the call, and passes it on to the calls that are made for it.
  void remember_remote();
  plugin::ServerWriter& writer() { return *writer_; }
  // Takes a message while it is still being made. Null: this transport needs it whole.
  plugin::LongMessage* long_message() {
    return static_cast<plugin::LongMessage*>(writer_->query(plugin::LongMessage::kId));
  }

  // The only message of a unary call, or one more of a stream.
  void send(plugin::Buffer message);
  void finish(const api::RpcError& error);  // an ok error: success
  void finish_ok() { finish(api::RpcError()); }
  // For the metrics: a message that was given to writer() or long_message(), and not to send().
  void count_sent(uint64_t bytes);

  // Memory and waits.
  CallFlow flow() { return {*this, extras_}; }
  // A transport works on a limited number of a connection's calls at a time. This call is about to wait for
  // long, perhaps for a later call, and so no longer counts among them.
  void release_slot() { writer_->request(0); }
  // What it keeps of its request.
  virtual uint64_t request_size() const { return 0; }

  // Its time is over. Unary calls that wait for the cluster get etcd's own time-out, too: whichever comes
  // first.
  void expire();
  // The server's own time limit counts no more; the client's does.
  void forget_limit();
  uint64_t started_ns() const { return started_ns_; }
  uint64_t deadline_ns() const { return deadline_ns_; }

  // How far a unary call has come. The server's time limit applies only while it waits for other members.
  enum class Stage : uint8_t { kWaiting, kProxied, kReading, kApplied };
  Stage stage() const { return stage_; }
  void set_stage(Stage stage) { stage_ = stage; }

  // From now on a unary call's time counts for this step. Returns the previous one. Streams have no steps.
  virtual Step enter(Step next) { return next; }

  // It is being answered bit by bit, from the store as it is.
  virtual bool answers_slowly() const { return false; }
  // Null unless it is a StreamCall.
  virtual StreamCall* as_stream() { return nullptr; }
  // Whether StreamRecheck verifies its token.
  bool is_rechecked() const { return is_rechecked_; }
  void set_rechecked() { is_rechecked_ = true; }
  // Whether it is a write whose result the audit log has yet to get.
  bool awaits_audit() const { return awaits_audit_; }
  void set_awaits_audit(bool awaits) { awaits_audit_ = awaits; }

  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End& end) noexcept override;

 protected:
  ~Call() override;
  void count_received(const plugin::Buffer& message);
  // Counts a response for ClientLoad.
  virtual void on_sent(uint64_t bytes);
  // Null unless it is a client's RPC.
  telemetry::RpcMetrics* metrics() const;
  // From now on the server's own time limit counts, too: as in etcd, once the request is there.
  void limit_time();
  // The client went away, or finish() was called. Last chance to let go of what the call holds.
  virtual void ended_now(const api::RpcError& /*result*/) {}
  Lazy<CallExtras>& extras() { return extras_; }
  // It is not going to end by itself, and leaves its place among the client's calls to another.
  void stay_open();

 private:
  void end(const api::RpcError& result);

  static const Caller kAnonymousClient;
  ServiceContext& context_;

  const uint64_t started_ns_;
  plugin::Ref<plugin::ServerWriter> writer_;
  plugin::Connection* connection_;    // borrowed from the transport until on_end; may be null
  uint64_t clients_deadline_ns_ = 0;  // 0: none
  uint64_t deadline_ns_ = 0;          // the nearest of all
  Lazy<CallExtras> extras_;
  // Packed, with StreamCall's flags, into eight bytes: the next size class of the allocator is 32 bytes
  // larger.
  uint32_t auth_generation_ = 0;
  const api::MethodId method_;
  bool deadline_is_ours_ : 1 = false;
  bool require_leader_ : 1 = false;
  bool stays_open_ : 1 = false;  // as the connection's account was told
  bool is_rechecked_ : 1 = false;
  bool awaits_audit_ : 1 = false;
  bool ended_ : 1 = false;
  Stage stage_ : 2 = Stage::kWaiting;
};

struct Answer;
struct Outcome;

// A unary call: dispatches its one message.
class UnaryCall final : public Call {
 public:
  explicit UnaryCall(const NewCall& call);
  ~UnaryCall() override;
  void on_message(plugin::Buffer message) noexcept override;
  void on_half_close() noexcept override;

  Step enter(Step next) override {
    const Step previous = steps_.current();
    if (next != previous) steps_.enter(next, stopwatch_ns());
    return previous;
  }
  // The step in which its handler begins.
  Step first_step() const;
  // A read may go on, in the step kStore. `confirmed_ns` is that of ProxyableResult.
  void end_read_wait(uint64_t confirmed_ns);

  // Whether the caller's limits allow a response of that size now. If not, a read ends with an error, and for
  // a write `again` runs when they do; without `again` a write is admitted. reply() asks by itself.
  bool admit_response(uint64_t bytes, UniqueFunction<void()> again = {});
  // The answer, and success.
  void reply(plugin::Buffer message);
  // The same, where most of its bytes are shared with other answers: they come last, and go out as the client
  // reads, so that nothing waits for it but a reference.
  void reply(plugin::Buffer message, plugin::Buffer shared);
  // The answer is on its way, bit by bit: only the client's own patience limits it from here on. `more` is
  // called when the client has read enough of what is queued, until the call ends.
  void answer_slowly(UniqueFunction<void()> more);
  bool answers_slowly() const override { return more_ && stage() != Stage::kProxied; }
  // Passes on the next bytes of `message`, which is long_message(), and counts them for `quoratectl top`.
  void send_piece(plugin::LongMessage& message, const plugin::Buffer& piece);
  // All of it has left, `size` bytes: `records`, and what `outline` holds.
  void finish_slowly(const plugin::Buffer& outline, uint64_t size, int64_t records);
  // The answer takes as long as it takes: only the client's own patience limits it from here on. `work` is
  // let go of when the call ends.
  void take_long(std::shared_ptr<void> work);
  // After that, the server's time limit begins anew.
  void restart_time_limit() { limit_time(); }
  void on_writable() noexcept override {
    if (more_) more_();
  }
  // The request's bytes: what decoded views point into. Lives as long as the call.
  const plugin::Buffer& message() const { return message_; }
  // Its request is proposed. An outcome that is an error ends the call; `answer` is given any other, unless
  // the call has ended, and is let go of then.
  void await_outcome(UniqueFunction<void(UnaryCall&, Outcome&)> answer) { answer_ = std::move(answer); }
  void on_outcome(Outcome& outcome);
  // Counted when the call ends.
  CallUsage& usage() { return usage_; }
  // Released with the outcome, or at the end of a call that was not proposed.
  QuotaHold& quota_hold() { return quota_hold_; }

 private:
  void on_sent(uint64_t bytes) override { usage_.response_bytes += bytes; }
  void ended_now(const api::RpcError& result) override;
  uint64_t request_size() const override { return message_.size(); }
  uint64_t stopwatch_ns();
  void pass_on(const plugin::Buffer& shared, uint64_t sent);

  plugin::Buffer message_;
  const Answer* response_ = nullptr;  // while it ends the call
  UniqueFunction<void(UnaryCall&, Outcome&)> answer_;
  UniqueFunction<void()> more_;
  std::shared_ptr<void> work_;
  CallUsage usage_;
  QuotaHold quota_hold_;
  telemetry::Steps steps_;
  uint64_t loop_idle_ns_ = 0;                 // when its request arrived
  uint64_t piece_bytes_ = 0;                  // given to send_piece()
  std::unique_ptr<telemetry::SpanIds> span_;  // null: it is not sampled
  bool dispatched_ = false;
};

// A streaming call. Each of its messages passes the Dispatcher, which may make it wait; they keep their
// order.
class StreamCall : public Call {
 public:
  using Call::Call;
  void on_message(plugin::Buffer message) noexcept final;
  void on_half_close() noexcept final;
  // The Dispatcher's decision on a message.
  void on_decided(plugin::Buffer message, const std::optional<api::RpcError>& denial);
  // The usage of a message that is about to be served. `usage` is borrowed. A call that adds to it counts it
  // at its end instead.
  virtual void count_request(const CallUsage& usage);

  StreamCall* as_stream() final { return this; }
  // The member has begun to serve, or has stopped to: for who watches just that.
  virtual void on_health() {}
  // The history has been compacted.
  virtual void on_compaction() {}
  // Its caller may have lost a permission: for a stream that goes on reading keys.
  virtual void on_auth_change() {}
  // The same for a few of its watches, from the id `first` on. Returns where to go on; none: it is done.
  virtual std::optional<int64_t> check_some_watches(int64_t /*first*/) {
    on_auth_change();
    return std::nullopt;
  }
  // Ends the call because its credentials have ended. The client is expected to resume it with new ones.
  virtual void finish_for_resume(const api::RpcError& error) { finish(error); }
  // It needs on_auth_change() also for a change that only grants.
  virtual bool has_suspended_watches() const { return false; }

 protected:
  // Passes a message to the Dispatcher. REQUIRES: no other is being decided.
  void decide(plugin::Buffer message);
  virtual void on_request(plugin::Buffer message) = 0;
  virtual void on_denied(plugin::Buffer, const api::RpcError& error) { finish(error); }
  // The client sends no more. Never before on_request() of its last message.
  virtual void on_requests_end() = 0;

 private:
  // Messages that arrived while an earlier one was being authorized.
  bool has_backlog() { return extras().exists() && extras()->backlog != nullptr; }
  void push_backlog(plugin::Buffer message);
  plugin::Buffer pop_backlog();

  bool deciding_ : 1 = false;
  bool half_close_pending_ : 1 = false;
};

// A call with one request and any number of answers. A second request ends one that lasts until its client
// ends it.
class ServerStreamCall : public StreamCall {
 public:
  using StreamCall::StreamCall;

 protected:
  virtual void begin(const plugin::Buffer& request) = 0;
  virtual bool lasts() const { return true; }

 private:
  void on_request(plugin::Buffer message) final;
  void on_requests_end() final;

  bool received_ = false;
};

// The calls that have a deadline, the nearest first; and all that are open, the oldest first.
struct ByDeadline {
  bool operator()(const Call& a, const Call& b) const { return a.deadline_ns() < b.deadline_ns(); }
};
using DeadlineSet = boost::intrusive::multiset<Call, boost::intrusive::base_hook<DeadlineHook>,
                                               boost::intrusive::compare<ByDeadline>,
                                               boost::intrusive::constant_time_size<false>>;
using OpenList = boost::intrusive::list<Call, boost::intrusive::base_hook<OpenHook>,
                                        boost::intrusive::constant_time_size<false>>;

}  // namespace quorate::server
