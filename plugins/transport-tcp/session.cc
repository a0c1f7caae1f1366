// The life of a session and its calls, and time. Sending is in session_send.cc, receiving in
// session_receive.cc.
#include "session.h"

#include <algorithm>
#include "quorate/plugin/transport_close.h"

namespace quorate::tcp {
namespace {

using plugin::CloseMode;
using plugin::Code;
using plugin::EndCause;
using plugin::Status;

constexpr uint64_t kLinger = 1'000'000'000;  // ns, for our GOAWAY to leave before the connection is cut

// Members send each other much, over long ways, too: a window is what may be under way at a time.
Options for_role(Options options, plugin::ListenerRole role) {
  constexpr uint64_t kPeerWindow = 8u << 20;
  if (role == plugin::ListenerRole::kPeer)
    options.stream_window = std::max(options.stream_window, kPeerWindow);
  return options;
}

}  // namespace

// ---- Life --------------------

SessionCore::SessionCore(plugin::Connection* connection, const Options& options, bool server)
    : connection_(plugin::Ref<plugin::Connection>::share(connection)),
      options_(for_role(options, connection->info().role)),
      limits_(*connection->info().limits),
      server_(server),
      resets_(options.reset_burst, options.reset_rate),
      noise_(options.noise_burst, options.noise_rate),
      reader_(options.max_frame) {}

SessionCore::~SessionCore() {
  if (open_) closed(Status(Code::kIo, "the session was released"));
}

void SessionCore::start() {
  now_ = connection_->now_ns();
  keep_alive_.on_read(now_);
  if (limits_.handshake_timeout_ns != 0)
    deadlines_.set(Deadline::kHandshake, now_ + limits_.handshake_timeout_ns);
  if (!server_) want_flush();
  reschedule();
}

void SessionCore::closed(const Status& why) {
  if (!open_) return;
  closing_ = true;
  while (Call* call = calls_.front()) {
    end(call, EndCause::kConnectionLost, kGrpcUnavailable,
        why.ok() ? "the connection was closed" : why.text());
    detach(call);
  }
  QUORATE_TRANSPORT_ASSERT(call_count_ == 0 && table_.size() == 0 && requests_ == 0,
                           "a closed session holds no call");
  open_ = false;
  settle();
  connection_.reset();
}

Status SessionCore::failed(Code code, std::string_view why) const {
  return Status(code, "transport-tcp: " + std::string(why));
}

Status SessionCore::broken(const Frame& frame, std::string_view why) const {
  return failed(Code::kInvalid, "frame " + std::to_string(frame.number) + " (" +
                                    type_name(frame.header.type) + " of call " +
                                    std::to_string(frame.header.call) + "): " + std::string(why));
}

// ---- Calls of this session --------------------

void SessionCore::link(Call* call) {
  call->session = this;
  calls_.push_back(call);
  ++call_count_;
}

void SessionCore::detach(Call* call) {
  if (call->session == nullptr) return;
  calls_.remove(call);
  if (turns_.has(call)) turns_.remove(call);
  call->session = nullptr;
  --call_count_;
  ledger_.remove(*call);
  set_request(call, 0);
  deferred_.remove(*call);
  if (call->id != 0) table_.erase(call->id);
  detached(call);
  call->in.reset();
  call->out.clear();
  if (call->end_sent) resets_.give(1);  // a client may cancel as many calls as it completes
  if (!recycle(call)) call->release_call();
}

void SessionCore::end(Call* call, const plugin::End& end) {
  call->ended = true;
  call->discarding = true;
  plugin::StreamReader* reader = std::exchange(call->reader, nullptr);
  if (reader == nullptr) return;
  reader->on_end(end);
  reader->release();
}

void SessionCore::end(Call* call, EndCause cause, uint32_t code, std::string_view why) {
  if (call->ended) return;
  plugin::End e;
  e.cause = cause;
  e.code = code;
  e.text = as_bytes(why);
  end(call, e);
}

void SessionCore::account(Call* call) {
  QUORATE_TRANSPORT_ASSERT(call->session == this, "a call that has left is not counted again");
  constexpr uint64_t kCallCost = 768;  // the call and its places in the table and in lists
  const uint64_t unasked = call->in.memory();
  const uint64_t now = kCallCost + call->block.size() + call->metadata.capacity() * sizeof(plugin::Header) +
                       call->first_block.size() + unasked + call->out.memory();
  if (now > call->memory_slot.bytes()) call->grown_at = settlements_;
  ledger_.set(*call, now, unasked);
}

// Charges the connection for what the peer makes us hold. Over the budget, only the calls' growth since the
// last settlement is undone, because other connections may have used up the shared budget.
void SessionCore::settle() {
  const uint64_t before = ledger_.total() - ledger_.raw() - static_cast<uint64_t>(ledger_.uncharged());
  ledger_.set_raw(open_ ? reader_.memory() : 0);
  // Give back first, which is never refused: the last byte of a frame may grow a call and shrink the total.
  if (ledger_.uncharged() < 0) ledger_.charge(*connection_);
  const bool has_grown = calls_have_grown(before);
  const bool is_refused = (has_grown || ledger_.uncharged() > 0) && !ledger_.charge(*connection_);
  if (has_grown && is_refused) shed_grown_calls(before);
  ++settlements_;
}

// The one frame that is arriving does not count.
bool SessionCore::calls_have_grown(uint64_t before) const {
  return !closing_ && ledger_.total() - ledger_.raw() > before;
}

// The call that grew last goes first. That may not suffice, since one read may open many calls, and one flush
// may find many responses. The largest follow, and of those of about the same size the newest, so that a
// burst of small calls does not end the connection's watches.
void SessionCore::shed_grown_calls(uint64_t before) {
  const auto must_shed = [&] { return calls_have_grown(before) && !connection_->charge(0); };
  if (ledger_.last_grown() != nullptr) shed(ledger_.last_grown());
  if (!must_shed()) return;
  std::vector<Call*> calls;
  for (Call* call = calls_.front(); call != nullptr; call = call->all.next) {
    if (call->grown_at == settlements_) calls.push_back(call);
  }
  constexpr uint64_t kSizeStep = 4096;
  const auto rank = [](const Call* call) {
    return std::pair(call->memory_slot.bytes() / kSizeStep, call->id);
  };
  std::ranges::make_heap(calls, {}, rank);
  for (; !calls.empty() && must_shed(); calls.pop_back()) {
    std::ranges::pop_heap(calls, {}, rank);
    shed(calls.back());
  }
}

void SessionCore::shed(Call* call) {
  constexpr std::string_view kWhy = "the connection is over its memory budget; retry";
  end(call, EndCause::kProtocolError, kGrpcUnavailable, kWhy);
  reset_call(call->id, kGrpcUnavailable, kWhy);
  detach(call);
  if (ledger_.uncharged() != 0) ledger_.charge(*connection_);
}

// ---- For calls --------------------

bool SessionCore::too_large(uint64_t size, std::string* why) const {
  const uint64_t most = limits_.max_send_message;
  if ((most == 0 || size <= most) && size <= UINT32_MAX) return false;
  *why = "trying to send message larger than max (" + std::to_string(size) + " vs. " + std::to_string(most) +
         ")";
  return true;
}

void SessionCore::write(Call* call, plugin::View<plugin::Buffer> message, uint32_t size) {
  set_request(call, 0);
  call->out.push(message, size);
  if (limits_.send_mark != 0 && call->out.bytes() > limits_.send_mark / 2) call->above_mark = true;
  account(call);
  charge_output();
  ready(call);
}

// Core decides on the next response by what is charged, and may do so before the flush. What is over the
// budget stays for settle(), because no call may end inside a method of core.
void SessionCore::charge_output() {
  constexpr int64_t kUnchargedOutput = 64 << 10;
  if (ledger_.uncharged() >= kUnchargedOutput) ledger_.try_charge(*connection_);
}

void SessionCore::add_credit(Call* call, uint64_t messages) {
  set_request(call, 0);
  call->credit = messages > UINT64_MAX - call->credit ? UINT64_MAX : call->credit + messages;
  if (!call->in.holds() && !call->in.inside()) return;
  call->wants_pump = true;
  defer(call);
}

void SessionCore::give_up(Call* call) {
  call->discarding = true;
  reset_call(call->id, call->local_code, call->local_text);
  defer(call);
}

void SessionCore::reset_call(uint32_t id, uint32_t code, std::string_view why) {
  if (id == 0) return;  // the peer has never heard of it
  Builder b;
  b.number(code);
  b.text32(why.substr(0, kMaxText));
  control(Type::kReset, id, b.view());
}

void SessionCore::control(Type type, uint32_t call, std::string_view payload) {
  if (closing_ && type != Type::kGoaway) return;
  // Each open call may have a credit and a reset to send in the same loop iteration.
  control_calls_ = std::max(control_.empty() ? 0 : control_calls_, call_count_);
  control_.push_back({type, call, std::string(payload)});
  want_flush();
}

void SessionCore::want_flush() {
  if (flush_wanted_ || !open_) return;
  flush_wanted_ = true;
  connection_->request_flush();
}

void SessionCore::defer(Call* call) {
  deferred_.add(*call);
  want_flush();
}

void SessionCore::run_deferred() {
  deferred_.run([this](Call* call) {
    if (call->has_local_end) {
      end(call, call->local_cause, call->local_code, call->local_text);
      return detach(call);
    }
    const bool writable = std::exchange(call->wants_writable, false);
    if (writable && call->reader != nullptr) call->reader->on_writable();
    if (std::exchange(call->wants_pump, false)) pump(call);
  });
}

// ---- Closing --------------------

// The last thing the peer hears; only a server says so, a client just goes.
void SessionCore::goaway(std::string_view why) {
  if (closing_) return;
  closing_ = true;
  control_.clear();
  close_wanted_ = true;
  plugin::log_close(connection_.get(), "transport-tcp: " + std::string(why));
  if (server_) say_goaway(last_id_, kGrpcResourceExhausted, why);
  want_flush();
  deadlines_.set(Deadline::kLinger, now_ + kLinger);
  reschedule();
}

void SessionCore::drop_frame() {
  reader_.drop();
  settle();
}

void SessionCore::say_goaway(uint32_t last, uint32_t code, std::string_view why) {
  Builder b;
  b.number(last);
  b.number(code);
  b.text32(why);
  control(Type::kGoaway, 0, b.view());
}

bool SessionCore::noise(uint64_t cost) {
  if (noise_.take(cost, now_)) return true;
  goaway("too many frames without progress");
  return false;
}

void SessionCore::close_if_done() {
  if (close_called_ || !control_.empty()) return;
  if (!close_wanted_ && (!drain_final_ || call_count_ != 0)) return;
  close_called_ = true;
  connection_->close(CloseMode::kGraceful);
}

Status SessionCore::eof() {
  if (!open_ || close_called_) return {};
  if (hello_size_ != 0 && !peer_ready_) return failed(Code::kIo, "the connection ends inside the hello");
  if (reader_.inside())
    return failed(Code::kIo, "the connection ends inside frame " + std::to_string(reader_.number()));
  close_called_ = true;
  connection_->close(CloseMode::kGraceful);
  return {};
}

// ---- Time --------------------

bool SessionCore::may_ping() const { return peer_ready_ && (server_ || call_count_ != 0); }

void SessionCore::reschedule() { deadlines_.arm(*connection_, keep_alive_.next_ns(limits_, may_ping())); }

Status SessionCore::timer(uint64_t now_ns) {
  if (!open_ || close_called_) return {};
  now_ = now_ns;
  deadlines_.on_fired();
  if (peer_ready_) deadlines_.clear(Deadline::kHandshake);
  if (deadlines_.is_due(Deadline::kHandshake, now_ns))
    return failed(Code::kIo, "timeout waiting for the peer's hello");
  if (deadlines_.is_due(Deadline::kLinger, now_ns)) {
    close_called_ = true;
    connection_->close(CloseMode::kAbort);
    return {};
  }
  if (deadlines_.clear_if_due(Deadline::kDrain, now_ns)) drain_step();
  if (deadlines_.clear_if_due(Deadline::kLook, now_ns)) look();
  Status status = keepalive(now_ns);
  reschedule();
  return status;
}

Status SessionCore::keepalive(uint64_t now_ns) {
  using Action = transport::KeepAlive::Action;
  const Action action = keep_alive_.action(limits_, may_ping(), now_ns);
  if (action == Action::kNone) return {};
  if (action == Action::kGiveUp) return failed(Code::kIo, "keepalive ping not acked within timeout");
  control(Type::kPing, 0, kAlivePing);
  keep_alive_.on_ping_sent(limits_, now_ns);
  return {};
}

}  // namespace quorate::tcp
