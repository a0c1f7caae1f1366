#include "server/rpc/call.h"

#include <algorithm>

#include "flow/account.h"
#include "quorate/plugin/transport_intake.h"
#include "server/rpc/audit.h"
#include "server/rpc/pieces.h"
#include "server/rpc/service_context.h"
#include "telemetry/tracing/span.h"

namespace quorate::server {
namespace {

constexpr uint64_t kLargeRequest = plugin::Intake::kLargeRequest;

}  // namespace

Call::Call(const NewCall& call)
    : context_(call.context),
      started_ns_(context_.now_ns()),
      writer_(plugin::Ref<plugin::ServerWriter>::share(call.writer)),
      connection_(call.info.connection),
      method_(call.method.id) {
  if (call.caller.origin != Caller::Origin::kClient || call.caller.credentials || call.caller.identity)
    extras_.get_or_create().caller = call.caller;
  std::string_view api_version;
  for (const plugin::Header& h : call.info.metadata) {
    std::string_view name(h.name.chars(), h.name.size);
    if (name == "hasleader" && std::string_view(h.value.chars(), h.value.size) == "true")
      require_leader_ = true;
    if (name == "client-api-version") api_version = {h.value.chars(), h.value.size};
  }
  if (metrics() != nullptr) metrics()->on_start(method(), api_version);
  deadline_ns_ = clients_deadline_ns_ = call.info.deadline_ns;
  context_.calls().add(*this);
}

constinit const Caller Call::kAnonymousClient(Caller::Origin::kClient);

telemetry::RpcMetrics* Call::metrics() const {
  return caller().origin == Caller::Origin::kClient && api::is_etcd_rpc(method_) ? &context_.metrics().rpc
                                                                                 : nullptr;
}

Call::~Call() {
  connection_ = nullptr;  // it may be gone before a call that was never told its end
  if (!ended_) end({api::GrpcCode::kCanceled, {}});
}

void Call::count_received(const plugin::Buffer& message) {
  if (metrics() == nullptr) return;
  ++metrics()->of(method().id).received;
  metrics()->received_bytes += message.size();
}

void Call::on_sent(uint64_t bytes) { context_.load().add(*this, {}, {.bytes = bytes}); }

void Call::count_sent(uint64_t bytes) {
  on_sent(bytes);
  if (metrics() == nullptr) return;
  ++metrics()->of(method().id).sent;
  metrics()->sent_bytes += bytes;
}

void Call::end(const api::RpcError& result) {
  ended_ = true;
  if (metrics() != nullptr) {
    metrics()->on_end(method(), result);
    if (metrics()->is_timed(method()))
      metrics()->on_timed(method(), context_.slow_log().now_ns() - started_ns_);
  }
  if (DeadlineHook::is_linked()) DeadlineHook::unlink();
  if (OpenHook::is_linked()) OpenHook::unlink();
  ended_now(result);
  if (extras_.exists()) extras_->flow.release();
  if (stays_open_ && connection_ != nullptr) flow::account_of(connection_)->keep_calls(-1);
  context_.calls().on_ended();
}

void Call::stay_open() {
  flow::Account* const account = flow::account_of(connection_);
  if (account == nullptr || ended_ || stays_open_) return;
  stays_open_ = true;
  account->keep_calls(1);
}

void Call::send(plugin::Buffer message) {
  if (ended_) return;
  count_sent(message.size());
  writer_->write({&message, 1});
}

void Call::finish(const api::RpcError& error) {
  if (ended_) return;
  auto self = plugin::Ref<Call>::share(this);
  plugin::Ref<plugin::ServerWriter> writer = writer_;
  end(error);
  writer->finish(static_cast<uint32_t>(error.grpc_code), {error.text.data(), error.text.size()}, {});
}

void Call::forget_limit() {
  if (!deadline_is_ours_) return;
  deadline_is_ours_ = false;
  if (DeadlineHook::is_linked()) DeadlineHook::unlink();
  deadline_ns_ = clients_deadline_ns_;
  if (deadline_ns_ != 0 && !ended_) context_.calls().watch_deadline(*this);
}

void Call::limit_time() {
  if (method().work == api::Work::kLocal) return;
  const uint64_t ours = context_.now_ns() + context_.requests().timeout_ns();
  if (deadline_ns_ != 0 && deadline_ns_ <= ours) return;
  if (DeadlineHook::is_linked()) DeadlineHook::unlink();
  deadline_ns_ = ours;
  deadline_is_ours_ = true;
  context_.calls().watch_deadline(*this);
}

void Call::expire() {
  if (deadline_is_ours_ && stage_ >= Stage::kReading) return forget_limit();
  if (deadline_is_ours_ && method_ == api::MethodId::kLeaseTimeToLive && !context_.admin().leader())
    return finish(api::rpc_error(api::Error::kNoLeader));
  finish(deadline_is_ours_
             ? context_.requests().timeout_error(deadline_ns_ - context_.requests().timeout_ns())
             : api::context_deadline_exceeded());
}

plugin::ByteView Call::remote_address() const {
  return connection_ == nullptr ? plugin::ByteView() : connection_->info().remote_address;
}

std::string_view Call::remote() const {
  if (caller().source) return caller().source->remote;
  const plugin::ByteView address = remote_address();
  return {address.chars(), address.size};
}

void Call::remember_remote() {
  if (!caller().source)
    extras_.get_or_create().caller.source = std::make_shared<const Source>(Source{std::string(remote())});
}

void Call::on_end(const plugin::End& how) noexcept {
  if (!ended_ && metrics() != nullptr && how.cause == plugin::EndCause::kConnectionLost)
    ++metrics()->of(method().id).broken;
  // After a protocol error, such as an oversized request, the transport has sent its own status.
  const bool was_refused = how.cause == plugin::EndCause::kProtocolError && how.code != 0;
  if (!ended_)
    end({was_refused ? static_cast<api::GrpcCode>(how.code) : api::GrpcCode::kCanceled,
         {}});  // may still say whose call it was
  connection_ = nullptr;
}

UnaryCall::UnaryCall(const NewCall& call) : Call(call) {
  if (call.context.timing().is_tracing() && call.caller.origin == Caller::Origin::kClient)
    span_ = call.context.timing().sample(call.info);
}

UnaryCall::~UnaryCall() = default;

uint64_t UnaryCall::stopwatch_ns() { return context().slow_log().now_ns(); }

Step UnaryCall::first_step() const {
  const api::Work work = method().work;
  return work == api::Work::kRead || work == api::Work::kReplicated ? Step::kAdmission : Step::kOther;
}

void UnaryCall::end_read_wait(uint64_t confirmed_ns) {
  if (steps_.current() == Step::kRaft) return steps_.end_read_wait(confirmed_ns, stopwatch_ns());
  enter(Step::kStore);
}

void UnaryCall::on_message(plugin::Buffer message) noexcept {
  if (dispatched_ || ended()) return;
  dispatched_ = true;
  count_received(message);
  steps_.begin(first_step(), context().now_ns());
  loop_idle_ns_ = context().timing().loop_idle_ns();
  message_ = std::move(message);
  classify(method_id(), {message_.chars(), message_.size()}, &usage_);
  limit_time();
  context().dispatcher().dispatch(plugin::Ref<UnaryCall>::share(this));
}

void UnaryCall::on_outcome(Outcome& outcome) {
  auto answer = std::move(answer_);
  quota_hold_.release();
  if (awaits_audit()) audit_outcome(*this, outcome);  // also if the client has hung up
  if (ended()) return;
  if (outcome.times.committed_ns != 0) steps_.end_write_wait(outcome.times);
  if (outcome.error && outcome.revision == 0) ++context().metrics().failed_proposals;  // it was not applied
  if (outcome.error) {
    context().authorizer().on_failed(*this, message_, *outcome.error);
    return finish(*outcome.error);
  }
  answer(*this, outcome);
}

bool UnaryCall::admit_response(uint64_t bytes, UniqueFunction<void()> again) {
  if (context().load().may_respond(*this, &usage_, bytes)) return true;
  if (!again && usage_.kind == CallUsage::Kind::kWrite) return true;
  if (again) release_slot();  // the next call may be a renewal
  context().load().hold_response(plugin::Ref<Call>::share(this), &usage_, bytes, std::move(again));
  return false;
}

void UnaryCall::reply(plugin::Buffer message) {
  if (ended() || (context().load().has_limits() && !admit_response(message.size()))) return;
  count_sent(message.size());
  writer().write({&message, 1});
  const Answer answer{message, message.size()};
  response_ = &answer;
  finish_ok();
}

void UnaryCall::send_piece(plugin::LongMessage& message, const plugin::Buffer& piece) {
  if (ended()) return;
  piece_bytes_ += piece.size();
  context().load().add(*this, usage_.key, {.bytes = piece.size()});
  message.piece({&piece, 1});
}

void UnaryCall::finish_slowly(const plugin::Buffer& outline, uint64_t size, int64_t records) {
  if (ended()) return;
  count_sent(size);
  const Answer answer{outline, size, records};
  response_ = &answer;
  finish_ok();
}

void UnaryCall::reply(plugin::Buffer message, plugin::Buffer shared) {
  if (shared.empty()) return reply(std::move(message));
  if (ended() || !admit_response(message.size() + shared.size())) return;
  count_sent(message.size() + shared.size());
  if (plugin::LongMessage* long_one = long_message()) {
    long_one->begin(message.size() + shared.size());
    long_one->piece({&message, 1});
    return pass_on(shared, 0);
  }
  const plugin::Buffer pieces[] = {std::move(message), std::move(shared)};
  writer().write({pieces, 2});
  finish_ok();
}

void UnaryCall::pass_on(const plugin::Buffer& shared, uint64_t sent) {
  if (!flow().keep_request([this, shared, sent] { pass_on(shared, sent); })) return;
  while (!ended() && sent < shared.size()) {
    if (flow().has_much_queued()) {
      enter(Step::kSend);
      // Called by the transport, from within its own calls: it goes on in a turn of its own.
      return answer_slowly([this, shared, sent] {
        context().runtime().executor->post(
            [call = plugin::Ref<UnaryCall>::share(this), shared, sent] { call->pass_on(shared, sent); });
      });
    }
    const plugin::Buffer piece = shared.slice(sent, std::min(kPartBytes, shared.size() - sent));
    long_message()->piece({&piece, 1});
    sent += piece.size();
  }
  if (!ended()) finish_ok();
}

void UnaryCall::answer_slowly(UniqueFunction<void()> more) {
  forget_limit();
  more_ = std::move(more);
}

void UnaryCall::take_long(std::shared_ptr<void> work) {
  forget_limit();
  work_ = std::move(work);
}

void UnaryCall::ended_now(const api::RpcError& result) {
  more_ = nullptr;
  work_ = nullptr;
  const Answer* const response = std::exchange(response_, nullptr);
  if (!dispatched_) return;
  if (!answer_) quota_hold_.release();
  if (awaits_audit() && !answer_) audit_unproposed(*this, result);
  if (answer_) ++context().metrics().failed_proposals;  // timed out or cancelled
  steps_.end(stopwatch_ns());
  const uint64_t took =
      context().timing().on_end({*this, steps_, loop_idle_ns_, span_.get(), response, result});
  // A lock waits for other clients, and not for the member.
  context().load().on_request_end(*this, usage_, method().work == api::Work::kComposite ? 0 : took,
                                  piece_bytes_);
  if (metrics() != nullptr) metrics()->on_unary(method(), response != nullptr, took);
}

void UnaryCall::on_half_close() noexcept {
  if (!dispatched_) finish(api::untranslated("EOF"));  // grpc-go's words, as those below
}

void StreamCall::on_message(plugin::Buffer message) noexcept {
  if (ended()) return;
  count_received(message);
  if (!deciding_) return decide(std::move(message));
  // Only keep-alives have credit for several messages, and they take a few bytes each.
  if (message.size() >= kLargeRequest) return finish(api::rpc_error(api::Error::kRequestTooLarge));
  push_backlog(std::move(message));
}

void StreamCall::push_backlog(plugin::Buffer message) {
  if (!has_backlog()) extras().get_or_create().backlog = std::make_unique<std::deque<plugin::Buffer>>();
  extras()->backlog->push_back(std::move(message));
}

plugin::Buffer StreamCall::pop_backlog() {
  plugin::Buffer message = std::move(extras()->backlog->front());
  extras()->backlog->pop_front();
  if (extras()->backlog->empty()) extras()->backlog.reset();
  return message;
}

void StreamCall::decide(plugin::Buffer message) {
  deciding_ = true;
  context().dispatcher().dispatch(*this, std::move(message));
}

void StreamCall::on_decided(plugin::Buffer message, const std::optional<api::RpcError>& denial) {
  if (has_backlog()) {
    context().runtime().executor->defer(
        context().scope().guard([self = plugin::Ref<StreamCall>::share(this)] {
          if (!self->ended()) self->decide(self->pop_backlog());
        }));
    return denial ? on_denied(std::move(message), *denial) : on_request(std::move(message));
  }
  deciding_ = false;
  const bool half_closed = half_close_pending_;  // if so, the Dispatcher holds a reference
  half_close_pending_ = false;
  denial ? on_denied(std::move(message), *denial) : on_request(std::move(message));
  if (half_closed && !ended()) on_requests_end();
}

void StreamCall::count_request(const CallUsage& usage) { context().load().on_request_end(*this, usage, 0); }

void StreamCall::on_half_close() noexcept {
  half_close_pending_ = deciding_;
  if (!deciding_) on_requests_end();
}

void ServerStreamCall::on_request(plugin::Buffer message) {
  if (ended()) return;
  if (std::exchange(received_, true)) {
    return finish({api::GrpcCode::kInternal,
                   "cardinality violation: received multiple request messages for non-client-streaming RPC"});
  }
  // To see whether there is another. Behind a large one it would come in for nothing.
  if (lasts() && message.size() < kLargeRequest) writer().request(1);
  begin(message);
}

void ServerStreamCall::on_requests_end() {
  if (received_ || ended()) return;
  finish({api::GrpcCode::kInternal,
          "cardinality violation: received no request message from non-client-streaming RPC"});
}

}  // namespace quorate::server
