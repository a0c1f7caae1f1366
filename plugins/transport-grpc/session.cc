#include "session.h"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <memory>

#include "callbacks.h"
#include "grpc_text.h"
#include "quorate/plugin/bytes.h"
#include "quorate/plugin/transport_close.h"

// New in nghttp2 1.67. It is weak, because the library may be newer or older than the build's.
extern "C" [[gnu::weak, gnu::visibility("default")]] void nghttp2_option_set_glitch_rate_limit(
    nghttp2_option* option, uint64_t burst, uint64_t rate);

namespace quorate::grpc {
namespace {

using plugin::CloseMode;
using plugin::Code;
using plugin::EndCause;
using plugin::Status;
using Body = Outgoing::Body;

// nghttp2 bounds, each well above what a gRPC peer sends: answers to PING and SETTINGS waiting for the
// socket, entries of one SETTINGS, frames of one header block.
constexpr size_t kMaxOutboundAcks = 1000;
constexpr size_t kMaxSettings = 32;
constexpr size_t kMaxContinuations = 8;
constexpr size_t kMaxSentHeaders = 128u << 10;  // bytes; a proxied call may carry all of a client's metadata
constexpr int64_t kUnchargedOutput = 8 << 10;   // bytes of answers that may wait for the flush to be charged
constexpr uint64_t kLinger = 1'000'000'000;     // ns, for our GOAWAY to leave before the connection is cut

// One per loop: empty between flushes, so that idle connections keep no buffers.
plugin::Output& thread_output() {
  static thread_local plugin::Output output;
  return output;
}

// Members send each other much, over long ways, too: a window is what may be under way at a time. The host
// has budgets of their own for them.
Options for_role(Options options, plugin::ListenerRole role) {
  constexpr uint32_t kPeerWindow = 16u << 20;
  if (role != plugin::ListenerRole::kPeer) return options;
  options.stream_window = std::max(options.stream_window, kPeerWindow / 2);
  options.connection_window = std::max(options.connection_window, kPeerWindow);
  return options;
}

nghttp2_option* make_option(const Options& options, bool server) {
  nghttp2_option* o = nullptr;
  if (nghttp2_option_new(&o) != 0) return nullptr;
  nghttp2_option_set_no_auto_window_update(o, 1);
  if (server) nghttp2_option_set_no_http_messaging(o, 1);  // FieldRules says why
  nghttp2_option_set_no_closed_streams(o, 1);              // else memory grows with every call that has ended
  nghttp2_option_set_max_outbound_ack(o, kMaxOutboundAcks);
  nghttp2_option_set_max_settings(o, kMaxSettings);
  nghttp2_option_set_max_continuations(o, kMaxContinuations);
  nghttp2_option_set_max_send_header_block_length(o, kMaxSentHeaders);
  nghttp2_option_set_max_deflate_dynamic_table_size(o, options.header_table_size);
  // It would read the system's clock; floods_ counts on the host's.
  nghttp2_option_set_stream_reset_rate_limit(o, UINT64_MAX, UINT64_MAX);
  // It would count the DATA that was on its way when a call ended. floods_ limits useless frames.
  if (nghttp2_option_set_glitch_rate_limit != nullptr)
    nghttp2_option_set_glitch_rate_limit(o, UINT64_MAX, UINT64_MAX);
  return o;
}

}  // namespace

// ---- HeaderList --------------------

namespace {
nghttp2_nv field(std::string_view name, std::string_view value, uint8_t flags) {
  auto bytes = [](std::string_view s) { return reinterpret_cast<uint8_t*>(const_cast<char*>(s.data())); };
  return {bytes(name), bytes(value), name.size(), value.size(), flags};
}
}  // namespace

void HeaderList::clear() {
  fields_.clear();
  owned_.clear();
}

void HeaderList::add_static(std::string_view name, std::string_view value) {
  fields_.push_back(field(name, value, NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE));
}

void HeaderList::add(std::string_view name, std::string_view value) {
  fields_.push_back(field(name, value, NGHTTP2_NV_FLAG_NONE));
}

void HeaderList::add_owned(std::string_view name, std::string value) {
  if (owned_.capacity() == 0) owned_.reserve(256);
  if (owned_.size() == owned_.capacity()) return;  // a move of owned_ would leave fields_ dangling
  owned_.push_back(std::move(value));
  add(name, owned_.back());
}

void HeaderList::add_metadata(plugin::View<plugin::Header> metadata) {
  for (const plugin::Header& header : metadata) {
    std::string_view name = as_text(header.name);
    if (is_reserved_header(name)) continue;
    if (!is_binary_header(name)) {
      add(name, as_text(header.value));
      continue;
    }
    std::string encoded;
    base64_encode(as_text(header.value), &encoded);
    add_owned(name, std::move(encoded));
  }
}

// ---- Life --------------------

SessionCore::SessionCore(plugin::Connection* connection, const Options& options, bool server)
    : connection_(plugin::Ref<plugin::Connection>::share(connection)),
      options_(for_role(options, connection->info().role)),
      limits_(*connection->info().limits),
      server_(server),
      floods_(options),
      window_(options_.stream_window) {}

SessionCore::~SessionCore() {
  if (http2_ != nullptr) closed(Status(Code::kIo, "the session was released"));
}

nghttp2_session_callbacks* SessionCore::callbacks() {
  static nghttp2_session_callbacks* const kCallbacks = Callbacks::make();
  return kCallbacks;
}

Status SessionCore::start() {
  std::unique_ptr<nghttp2_option, void (*)(nghttp2_option*)> option(make_option(options_, server_),
                                                                    nghttp2_option_del);
  nghttp2_session_callbacks* cb = callbacks();
  if (option == nullptr || cb == nullptr) return Status(Code::kRetryable, "transport-grpc: out of memory");
  nghttp2_mem allocator = memory_.allocator();
  int rv = server_ ? nghttp2_session_server_new3(&http2_, cb, this, option.get(), &allocator)
                   : nghttp2_session_client_new3(&http2_, cb, this, option.get(), &allocator);
  if (rv != 0) return failed("create a session", rv);

  nghttp2_settings_entry settings[6];
  size_t count = 0;
  auto set = [&](int32_t id, uint32_t value) { settings[count++] = {id, value}; };
  set(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, options_.stream_window);
  if (limits_.max_header_bytes != 0) set(NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, limits_.max_header_bytes);
  if (options_.header_table_size != 4096) set(NGHTTP2_SETTINGS_HEADER_TABLE_SIZE, options_.header_table_size);
  // Clients let further calls wait until others have ended.
  const bool limited = limits_.max_concurrent_streams != 0 && limits_.max_concurrent_streams != 0xffffffff;
  most_calls_ = limited ? limits_.max_concurrent_streams : options_.most_calls;
  if (server_) set(NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, most_calls_);
  if (!server_) set(NGHTTP2_SETTINGS_ENABLE_PUSH, 0);
  // RFC 9218: without the old priority tree there is nothing in it to grow or to reorder.
  set(NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1);
  rv = nghttp2_submit_settings(http2_, NGHTTP2_FLAG_NONE, settings, count);
  if (rv != 0) return failed("send SETTINGS", rv);
  rv = nghttp2_session_set_local_window_size(http2_, NGHTTP2_FLAG_NONE, 0,
                                             static_cast<int32_t>(options_.connection_window));
  if (rv != 0) return failed("open the connection's window", rv);
  now_ = connection_->now_ns();
  keep_alive_.on_read(now_);
  if (server_) frames_.expect_preface(NGHTTP2_CLIENT_MAGIC_LEN);
  if (limits_.handshake_timeout_ns != 0)
    deadlines_.set(Deadline::kHandshake, now_ + limits_.handshake_timeout_ns);
  want_flush();
  reschedule();
  return {};
}

void SessionCore::closed(const Status& why) {
  if (http2_ == nullptr) return;
  closing_ = true;
  while (calls_ != nullptr) {
    Call* call = calls_;
    end(call, EndCause::kConnectionLost, kGrpcUnavailable,
        why.ok() ? "the connection was closed" : why.text());
    detach(call);
  }
  nghttp2_session_del(http2_);
  http2_ = nullptr;
  ledger_.set_raw(0);
  QUORATE_TRANSPORT_ASSERT(call_count_ == 0 && ledger_.total() == 0 && parked_.empty(),
                           "a closed session holds nothing");
  settle();
  connection_.reset();
}

Status SessionCore::failed(const char* doing, int error) {
  return Status(Code::kInvalid,
                std::string("transport-grpc: cannot ") + doing + ": " + nghttp2_strerror(error));
}

// ---- Calls of this session --------------------

void SessionCore::link(Call* call) {
  QUORATE_TRANSPORT_ASSERT(call->session == nullptr && call->stream_id != 0,
                           "a call joins one session, with a stream");
  call->session = this;
  call->previous = nullptr;
  call->next = calls_;
  if (calls_ != nullptr) calls_->previous = call;
  calls_ = call;
  ++call_count_;
  counts_.set_silent(*call, true);
}

void SessionCore::detach(Call* call) {
  if (call->session == nullptr) return;
  (call->previous != nullptr ? call->previous->next : calls_) = call->next;
  if (call->next != nullptr) call->next->previous = call->previous;
  call->next = call->previous = nullptr;
  leave_room(call);
  if (call->in.is_parked()) {
    call->in.set_parked(false);
    std::erase(parked_, call);
  }
  counts_.set_asked(*call, false);
  counts_.set_in_work(*call, false);
  counts_.set_silent(*call, false);
  set_request(call, 0);
  call->session = nullptr;
  --call_count_;
  ledger_.remove(*call);
  deferred_.remove(*call);
  if (current_ == call) current_ = nullptr;
  if (paused_ == call) paused_ = nullptr;
  call->in.reset();
  call->out.clear();
  if (!recycle(call)) call->release_call();
}

void SessionCore::end(Call* call, const plugin::End& end) {
  call->state.end();
  call->in.discard();
  leave_room(call);
  plugin::StreamReader* reader = std::exchange(call->reader, nullptr);
  if (reader == nullptr) return;
  reader->on_end(end);
  reader->release();
}

void SessionCore::end(Call* call, EndCause cause, uint32_t code, std::string_view why) {
  if (call->state.has_ended()) return;
  plugin::End e;
  e.cause = cause;
  e.code = code;
  e.text = {why.data(), why.size()};
  end(call, e);
}

void SessionCore::account(Call* call) {
  QUORATE_TRANSPORT_ASSERT(call->session == this, "a call that has left is not counted again");
  const uint64_t unasked = call->state.is_shed() ? 0 : kCallCost + memory_of_fields(call) + call->in.memory();
  const uint64_t now = unasked + (call->state.is_shed() ? 0 : call->out.bytes());
  ledger_.set(*call, now, unasked);
}

// Tells the host what the peer makes us hold; over the budget the call that grew last has to go.
void SessionCore::settle() {
  const int64_t delta = ledger_.uncharged();
  if (delta == 0) return;
  bool within = ledger_.charge(*connection_);
  while (!within && delta > 0 && !closing_) {
    Call* call = ledger_.last_grown() != nullptr ? ledger_.last_grown() : largest_call();
    if (call == nullptr) return;
    shed(call);
    within = connection_->charge(0);
  }
}

Call* SessionCore::largest_call() const {
  Call* largest = nullptr;
  for (Call* call = calls_; call != nullptr; call = call->next) {
    if (!call->state.is_shed() &&
        (largest == nullptr || call->memory_slot.bytes() > largest->memory_slot.bytes()))
      largest = call;
  }
  return largest;
}

// Charges what an answer adds at once: a turn's answers together may be far more than a connection may hold.
// One over the budget is dropped, and its call ends with the next flush, since core is in the middle of a
// method of its own now.
void SessionCore::charge_output(Call* call) {
  if (ledger_.uncharged() < kUnchargedOutput || closing_) return;
  if (ledger_.charge(*connection_)) return;
  call->out.clear();
  call->in.discard();
  call->state.add(CallState::Task::kShed);
  account(call);
  give_back();
  defer(call);
}

void SessionCore::shed(Call* call) {
  end(call, EndCause::kProtocolError, kGrpcUnavailable, kOverBudget);
  call->in.reset();
  call->out.clear();
  call->state.shed();
  has_shed_ = true;
  if (call->stream_id != 0) abandon(call);
  if (call->stream_id == 0) {
    detach(call);
  } else {
    account(call);
  }
  ledger_.forget_last_grown();
  give_back();
}

void SessionCore::give_back() {
  if (ledger_.uncharged() < 0) ledger_.charge(*connection_);
}

// ---- For calls --------------------

void SessionCore::written(Call* call) {
  call->out.on_written(limits_.send_mark);
  account(call);
  charge_output(call);
  resume(call);
}

void SessionCore::resume(Call* call) {
  if (call->out.is_finishing()) leave_room(call);
  if (call->out.end_deferral()) {
    nghttp2_session_resume_data(http2_, call->stream_id);
  } else if (call->out.body() == Body::kNone && call->out.bytes() != 0) {
    call->out.submit_body();
    nghttp2_submit_data(http2_, NGHTTP2_FLAG_END_STREAM, call->stream_id, body_of(call));
  }
  want_flush();
}

void SessionCore::add_credit(Call* call, uint64_t messages) {
  leave_room(call);
  set_request(call, 0);
  if (messages == 0) {
    counts_.release(*call);
  } else if (!call->in.has_end()) {
    counts_.set_asked(*call, false);
    counts_.set_in_work(*call, false);
  }
  call->in.add_credit(messages);
  if (call->in.held() == 0) return;
  call->state.add(CallState::Task::kDeliverHeld);
  defer(call);
}

void SessionCore::reset_stream(Call* call, uint32_t error) {
  call->in.discard();
  if (call->stream_id == 0) return;
  nghttp2_submit_rst_stream(http2_, NGHTTP2_FLAG_NONE, call->stream_id, error);
  want_flush();
}

void SessionCore::give_up(Call* call) {
  call->in.discard();
  if (call->stream_id != 0) {
    reset_stream(call, NGHTTP2_CANCEL);
  } else {
    call->state.add(CallState::Task::kDeliverHeld);  // its stream has closed: the deferred pump ends it
    defer(call);
  }
}

const nghttp2_data_provider* SessionCore::body_of(Call* call) {
  static thread_local nghttp2_data_provider provider;
  provider.source.ptr = call;
  provider.read_callback = Callbacks::read_body;
  return &provider;
}

void SessionCore::want_flush() {
  if (flush_wanted_) return;
  flush_wanted_ = true;
  connection_->request_flush();
}

void SessionCore::defer(Call* call) {
  deferred_.add(*call);
  want_flush();
}

void SessionCore::run_deferred() {
  deferred_.run([this](Call* call) {
    if (call->state.take(CallState::Task::kShed)) return shed(call);
    bool writable = call->state.take(CallState::Task::kReportWritable);
    if (writable && call->reader != nullptr) call->reader->on_writable();
    if (call->state.take(CallState::Task::kDeliverHeld)) pump(call);
  });
}

// ---- Output --------------------

Status SessionCore::flush() {
  if (http2_ == nullptr || close_called_) return {};
  now_ = connection_->now_ns();
  flush_wanted_ = false;
  if (!closing_) run_deferred();
  set_first_window();
  Status status = pull();
  if (!status.ok()) return status;
  if (!closing_) run_deferred();
  settle();
  close_if_done();
  return {};
}

// Takes from nghttp2 what the socket's queue has room for and sends it at once.
Status SessionCore::pull() {
  QUORATE_TRANSPORT_ASSERT(output_ == nullptr, "nghttp2 is not entered from its own callbacks");
  plugin::Output& output = thread_output();
  output_ = &output;
  uint64_t queued = limits_.send_mark == 0 ? 0 : connection_->queued_bytes();
  pull_room_ = limits_.send_mark == 0       ? UINT64_MAX
               : limits_.send_mark > queued ? limits_.send_mark - queued
                                            : 0;
  if (closing_) pull_room_ = UINT64_MAX;
  ssize_t got = 0;
  while (output.bytes() < pull_room_ && !goaway_sent_) {
    const uint8_t* bytes = nullptr;
    got = nghttp2_session_mem_send(http2_, &bytes);
    if (got <= 0) break;
    output.copy(bytes, static_cast<uint64_t>(got));
  }
  output_ = nullptr;
  socket_is_full_ = output.bytes() >= pull_room_;
  output.send(connection_.get());
  return got < 0 ? failed("send", static_cast<int>(got)) : Status();
}

ssize_t SessionCore::read_body(Call* call, uint64_t room, uint32_t* flags) {
  // A message that fits into a frame is not split for the sake of those before it.
  const bool is_cut = server_ && call->out.bytes() > room;
  uint64_t size = std::min(room, is_cut ? call->out.first_message_bytes() : call->out.bytes());
  if (size == 0 && (!call->out.is_finishing() || call->state.is_over_budget())) {
    call->out.on_body_read(Body::kDeferred);
    return NGHTTP2_ERR_DEFERRED;
  }
  *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
  call->out.on_body_read(Body::kActive);
  if (size != call->out.bytes()) return static_cast<ssize_t>(size);
  if (call->out.is_finishing()) {
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (call->submit_end_of_body()) *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
  } else if (server_) {
    // For a body that is asked for again nghttp2 keeps 160 bytes, with every stream that has nothing to say.
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    call->out.on_body_read(Body::kPausing);
  }
  return static_cast<ssize_t>(size);
}

int SessionCore::send_body(Call* call, const uint8_t* frame_header, uint64_t size) {
  if (output_->bytes() >= pull_room_) return NGHTTP2_ERR_WOULDBLOCK;
  // The queue was dropped while nghttp2 held the frame back: the stream is being reset anyway.
  if (call->out.bytes() < size) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  // As in etcd, a frame ends with its message: some clients decode only one for each frame. Cutting here is
  // cheaper than a frame of nghttp2's for each, and flow control counts the same.
  do {
    const uint64_t part = server_ ? std::min(size, call->out.first_message_bytes()) : size;
    size -= part;
    uint8_t header[9] = {static_cast<uint8_t>(part >> 16), static_cast<uint8_t>(part >> 8),
                         static_cast<uint8_t>(part)};
    std::copy_n(frame_header + 3, 6, header + 3);
    if (size != 0) {
      header[4] = NGHTTP2_FLAG_NONE;
      floods_.on_progress(2);  // see frame_sent()
    }
    output_->copy(header, sizeof header);
    call->out.take(part, options_.share_threshold, output_);
  } while (size != 0);
  if (call->out.take_writable(limits_.send_mark) && call->reader != nullptr) {
    call->state.add(CallState::Task::kReportWritable);
    defer(call);
  }
  account(call);
  if (call->out.body() == Body::kPausing) paused_ = call;
  return 0;
}

// More may have come since nghttp2 was given the last of it.
void SessionCore::body_paused(Call* call) {
  call->out.on_paused();
  if (call->out.bytes() != 0) return resume(call);
  if (call->out.is_finishing()) {
    call->submit_end_of_body();
  } else {
    call->out.release();
  }
}

int SessionCore::frame_sent(const nghttp2_frame& frame) {
  if (paused_ != nullptr) body_paused(std::exchange(paused_, nullptr));
  keep_alive_.sign_of_life().sent();
  switch (frame.hd.type) {
    case NGHTTP2_DATA:
    case NGHTTP2_HEADERS:
      keep_alive_.on_served();
      floods_.on_progress(2);  // a peer that is served answers with WINDOW_UPDATE
      // Dropping a call to free memory costs as much as resetting it.
      if (has_shed_ && server_ && frame.hd.type == NGHTTP2_HEADERS) {
        const Call* call = call_of(frame.hd.stream_id);
        if (call != nullptr && call->state.is_shed()) count_reset();
      }
      // RFC 9113 8.1: the answer is complete before the request is; ask the peer to stop sending.
      if (server_ && (frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 &&
          nghttp2_session_get_stream_remote_close(http2_, frame.hd.stream_id) == 0) {
        stop_request(frame.hd.stream_id);
      }
      break;
    case NGHTTP2_RST_STREAM:
      // Resets that the peer provoked cost as much as its own.
      if (server_ && frame.rst_stream.error_code != NGHTTP2_NO_ERROR &&
          frame.rst_stream.error_code != NGHTTP2_CANCEL) {
        count_reset();
      }
      break;
    case NGHTTP2_GOAWAY:
      if (closing_) {
        goaway_sent_ = true;
        pull_room_ = 0;
      } else if (frame.goaway.error_code != NGHTTP2_NO_ERROR) {  // nghttp2's own
        log_goaway(frame.goaway.error_code,
                   as_text({frame.goaway.opaque_data, frame.goaway.opaque_data_len}));
      }
      break;
    default:
      break;
  }
  return 0;
}

void SessionCore::stop_request(int32_t stream_id) {
  Call* call = call_of(stream_id);
  if (call == nullptr || !call->in.is_read_to_end() || call->state.is_shed()) {
    nghttp2_submit_rst_stream(http2_, NGHTTP2_FLAG_NONE, stream_id, NGHTTP2_NO_ERROR);
    return;
  }
  nghttp2_session_set_local_window_size(http2_, NGHTTP2_FLAG_NONE, stream_id, 1 << 30);
  call->in.reset();
  account(call);
}

// A header block that cannot be sent (too large for nghttp2) must not leave its call hanging.
int SessionCore::frame_not_sent(const nghttp2_frame& frame, int error) {
  if (frame.hd.type != NGHTTP2_HEADERS || error == NGHTTP2_ERR_STREAM_CLOSING) return 0;
  Call* call = call_of(frame.hd.stream_id);
  if (call != nullptr) reset_stream(call, NGHTTP2_INTERNAL_ERROR);
  return 0;
}

void SessionCore::log_goaway(uint32_t error, std::string_view why) {
  plugin::log_close(connection_.get(), std::string("transport-grpc: GOAWAY ")
                                           .append(nghttp2_http2_strerror(error))
                                           .append(why.empty() ? "" : ": ")
                                           .append(why));
}

void SessionCore::goaway(uint32_t error, std::string_view why) {
  if (closing_) return;
  log_goaway(error, why);
  closing_ = true;
  nghttp2_submit_goaway(http2_, NGHTTP2_FLAG_NONE, nghttp2_session_get_last_proc_stream_id(http2_), error,
                        reinterpret_cast<const uint8_t*>(why.data()), why.size());
  deadlines_.set(Deadline::kLinger, now_ + kLinger);
  want_flush();
  reschedule();
}

void SessionCore::close_if_done() {
  if (close_called_) return;
  bool over =
      goaway_sent_ || (nghttp2_session_want_read(http2_) == 0 && nghttp2_session_want_write(http2_) == 0);
  bool drained = drain_final_ && call_count_ == 0 && nghttp2_session_want_write(http2_) == 0;
  if (!over && !drained) return;
  close_called_ = true;
  connection_->close(CloseMode::kGraceful);
}

Status SessionCore::eof() {
  if (http2_ == nullptr || close_called_) return {};
  close_called_ = true;
  connection_->close(CloseMode::kGraceful);
  return {};
}

// ---- Time --------------------

bool SessionCore::may_ping() const { return settings_seen_ && (server_ || call_count_ != 0); }

void SessionCore::reschedule() { deadlines_.arm(*connection_, keep_alive_.next_ns(limits_, may_ping())); }

Status SessionCore::timer(uint64_t now_ns) {
  if (http2_ == nullptr || close_called_) return {};
  now_ = now_ns;
  deadlines_.on_fired();
  if (deadlines_.is_due(Deadline::kHandshake, now_ns))
    return Status(Code::kIo, "transport-grpc: timeout waiting for the HTTP/2 preface");
  if (deadlines_.is_due(Deadline::kHeaders, now_ns))
    return Status(Code::kIo, "transport-grpc: timeout waiting for the end of the headers");
  if (deadlines_.is_due(Deadline::kLinger, now_ns)) {
    close_called_ = true;
    connection_->close(CloseMode::kAbort);
    return {};
  }
  if (deadlines_.clear_if_due(Deadline::kDrain, now_ns)) drain_step();
  Status status = keepalive(now_ns);
  if (status.ok() && deadlines_.clear_if_due(Deadline::kNextCalls, now_ns)) status = next_calls();
  reschedule();
  return status;
}

void SessionCore::wake_for_calls(uint64_t at_ns) {
  if (deadlines_.is_due(Deadline::kNextCalls, at_ns)) return;
  deadlines_.set(Deadline::kNextCalls, at_ns);
  reschedule();
}

Status SessionCore::keepalive(uint64_t now_ns) {
  using Action = transport::KeepAlive::Action;
  const Action action = keep_alive_.action(limits_, may_ping(), now_ns);
  if (action == Action::kNone) return {};
  if (action == Action::kGiveUp)
    return Status(Code::kIo, "transport-grpc: keepalive ping not acked within timeout");
  nghttp2_submit_ping(http2_, NGHTTP2_FLAG_NONE, kAlivePing);
  keep_alive_.on_ping_sent(limits_, now_ns);
  want_flush();
  return {};
}

}  // namespace quorate::grpc
