// The receiving half of SessionCore: from bytes to frames to messages, and what a peer may not do.
#include <algorithm>

#include "grpc_text.h"
#include "gzip.h"
#include "quorate/plugin/transport_intake.h"
#include "session.h"

namespace quorate::grpc {
namespace {

using plugin::Code;
using plugin::EndCause;
using plugin::Status;

constexpr uint64_t kSlice = 16u << 10;     // how much nghttp2 sees before closing_ is looked at
constexpr uint64_t kRefusedHeaders = 500;  // tokens: decoding what is thrown away costs much for few bytes
constexpr uint64_t kMalformedBytes = 32;   // of a malformed block for each token: it is decoded to its end
constexpr int64_t kUnsettled = 64 << 10;
constexpr uint64_t kTinyData = 32;  // bytes; smaller DATA frames that complete no message are noise
// A message that fits in a frame comes in one, or the rest follows. Thousands that lack it are no requests.
constexpr uint64_t kFitsInFrame = 16u << 10;
constexpr uint64_t kCutMessage = 2;  // noise, until the rest has come
constexpr uint64_t kMessagePrefix = 5;
constexpr uint64_t kPingsWithoutCalls =
    7'200'000'000'000;  // ns between pings of a peer without calls: grpc-go's

// A GOAWAY of our own for when nghttp2 has given the session up: last stream 0, ENHANCE_YOUR_CALM.
constexpr uint8_t kRawGoaway[] = {0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x0b};

// Whether the DATA frame may be a whole message that core has not asked for yet. Its refund as noise would
// come too late, and the stream's window bounds such frames. `call` may be null.
bool waits_for_core(const nghttp2_frame_hd& frame, const Call* call) {
  if (call == nullptr || call->in.is_read_to_end()) return false;
  if (frame.length < kMessagePrefix || (frame.flags & NGHTTP2_FLAG_PADDED) != 0) return false;
  return !call->in.has_credit() || call->in.must_hold();
}

}  // namespace

Status SessionCore::data(plugin::ByteView bytes) {
  if (!begin_reading()) return {};
  const Status status = read(bytes);
  return status.ok() ? end_reading() : status;
}

bool SessionCore::begin_reading() {
  if (http2_ == nullptr || closing_ || close_called_) return false;
  now_ = came_ = connection_->now_ns();
  keep_alive_.on_read(now_);
  return true;
}

Status SessionCore::read(plugin::ByteView bytes) {
  // nghttp2 would take the words of another protocol for a frame that is too large, and part politely.
  constexpr uint64_t kTypeAt = 3;
  keep_alive_.sign_of_life().heard(bytes.size);
  if (!server_ && !frames_.has_seen_bytes() && bytes.size > kTypeAt &&
      bytes.data[kTypeAt] != NGHTTP2_SETTINGS)
    return Status(Code::kInvalid, "transport-grpc: the peer does not speak HTTP/2");
  for (uint64_t at = 0; at < bytes.size && !closing_; at += kSlice) {
    ssize_t taken = nghttp2_session_mem_recv(http2_, bytes.data + at, std::min(kSlice, bytes.size - at));
    if (taken == NGHTTP2_ERR_FLOODED || taken == NGHTTP2_ERR_TOO_MANY_CONTINUATIONS) {
      log_goaway(NGHTTP2_ENHANCE_YOUR_CALM, nghttp2_strerror(static_cast<int>(taken)));
      static const plugin::Buffer kGoaway(nullptr, kRawGoaway, sizeof kRawGoaway);
      connection_->send({&kGoaway, 1});
      closing_ = goaway_sent_ = true;
      close_if_done();
      return {};
    }
    const uint64_t skipped = frames_.on_fed(static_cast<uint64_t>(std::max<ssize_t>(taken, 0)));
    if (skipped != 0) noise(skipped);
    if (taken < 0) return failed("read what the peer sent", static_cast<int>(taken));
  }
  return {};
}

Status SessionCore::end_reading() {
  if (closing()) return {};
  settle();
  watch_headers();
  set_first_window();
  if (keep_alive_.sign_of_life().is_due(limits_, now_))
    nghttp2_submit_ping(http2_, NGHTTP2_FLAG_NONE, kAlivePing);
  if (nghttp2_session_want_write(http2_) != 0 || nghttp2_session_want_read(http2_) == 0) want_flush();
  return {};
}

// A header block that has begun must end in time: it can hold up everything behind it. Nor is one waited
// for that is far over the limit: nghttp2 holds a field of up to 200 KB before it shows it (RFC 9113 10.5.1).
void SessionCore::watch_headers() {
  if (!frames_.is_inside_block()) {
    deadlines_.clear(Deadline::kHeaders);
  } else if (limits_.max_header_bytes != 0 && frames_.open_block_bytes() / 3 > limits_.max_header_bytes / 2) {
    goaway(NGHTTP2_ENHANCE_YOUR_CALM, "header_block_too_large");
  } else if (!deadlines_.is_set(Deadline::kHeaders) && limits_.handshake_timeout_ns != 0) {
    deadlines_.set(Deadline::kHeaders, now_ + limits_.handshake_timeout_ns);
    reschedule();
  }
}

// ---- Frames --------------------

int SessionCore::frame_begins(const nghttp2_frame_hd& frame) {
  current_reset_ = false;
  frames_.on_frame(static_cast<uint32_t>(frame.length),
                   frame.type == NGHTTP2_HEADERS || frame.type == NGHTTP2_CONTINUATION,
                   (frame.flags & NGHTTP2_FLAG_END_HEADERS) != 0);
  switch (frame.type) {
    case NGHTTP2_HEADERS:
      // No trailers, so a new call, whose number must be the highest (RFC 9113 5.1.1). nghttp2 passes it over
      // in silence, and the client would wait for ever.
      if (server_ && (frame.flags & NGHTTP2_FLAG_END_STREAM) == 0 &&
          frame.stream_id < nghttp2_session_get_last_proc_stream_id(http2_) &&
          call_of(frame.stream_id) == nullptr)
        goaway(NGHTTP2_PROTOCOL_ERROR, "stream_id_goes_back");
      break;
    case NGHTTP2_DATA:
      if (frame.length < kTinyData && (frame.flags & NGHTTP2_FLAG_END_STREAM) == 0 &&
          !waits_for_core(frame, call_of(frame.stream_id)))
        noise(1);
      break;
    case NGHTTP2_RST_STREAM:
      reset_received(frame.stream_id);
      break;
    case NGHTTP2_SETTINGS:
    case NGHTTP2_GOAWAY:
      noise((frame.flags & NGHTTP2_FLAG_ACK) != 0 ? 1 : 10);
      break;
    case NGHTTP2_CONTINUATION:
      noise(10);
      break;
    case NGHTTP2_WINDOW_UPDATE:
      // gRPC's C core opens each stream's window as it reads: for all of them at once, however many they are.
      if (Call* call = call_of(frame.stream_id); call != nullptr && call->out.take_expected_update()) {
        floods_.on_progress(1);  // for the connection's, which may come with each
      } else {
        noise(1);
      }
      break;
    default:
      noise(1);
      break;  // PING, PRIORITY and what nobody knows
  }
  return 0;
}

void SessionCore::reset_received(int32_t stream_id) {
  const Call* call = call_of(stream_id);
  enforce(call != nullptr ? floods_.on_reset_of_open_call(call->out.has_started(), call->began_ns, now_)
                          : floods_.on_reset_of_ended_call(came_, now_));
}

void SessionCore::count_ignored(uint32_t resets, uint32_t others) {
  for (; resets != 0; --resets) count_reset();
  if (others != 0) noise(others);
}

Call* SessionCore::call_of(int32_t stream_id) {
  if (current_ != nullptr && current_->stream_id == stream_id) return current_;
  return static_cast<Call*>(nghttp2_session_get_stream_user_data(http2_, stream_id));
}

int SessionCore::headers_begin(const nghttp2_frame& frame) {
  Call* call = call_of(frame.hd.stream_id);
  if (call == nullptr && !closing_ && frame.headers.cat == NGHTTP2_HCAT_REQUEST) {
    call = begin_call(frame.hd.stream_id);
    if (call != nullptr) {
      call->began_ns = came_;
      nghttp2_session_set_stream_user_data(http2_, frame.hd.stream_id, call);
      link(call);
      account(call);
    }
  }
  current_ = call;
  if (call != nullptr) {
    header_bytes_ = 0;
    rules_.begin();
    begin_fields(call);
  }
  return 0;
}

int SessionCore::header(const nghttp2_frame& frame, std::string_view name, std::string_view value) {
  Call* call = call_of(frame.hd.stream_id);
  if (call == nullptr || call->in.is_discarding()) return 0;
  if (server_ && !rules_.accept(name, value, call->in.has_headers())) return malformed(call, frame);
  if (server_ && call->in.has_headers()) return 0;  // request trailers mean nothing in gRPC
  header_bytes_ += name.size() + value.size() + 32;
  if (limits_.max_header_bytes != 0 && header_bytes_ > limits_.max_header_bytes) {
    begin_fields(call);
    noise(kRefusedHeaders);
    end(call, EndCause::kProtocolError, kGrpcResourceExhausted,
        "grpc: the header list is larger than the limit");
    reset_stream(call, NGHTTP2_ENHANCE_YOUR_CALM);
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;  // the rest of the block is only decoded, not looked at
  }
  field(call, name, value);
  return 0;
}

// A malformed request ends its stream, not the connection (RFC 9113 8.1.1).
int SessionCore::malformed(Call* call, const nghttp2_frame& frame) {
  noise(1 + frame.hd.length / kMalformedBytes);
  reset_stream(call, NGHTTP2_PROTOCOL_ERROR);
  return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;  // as above
}

int SessionCore::frame_received(const nghttp2_frame& frame) {
  bool end_stream = (frame.hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  switch (frame.hd.type) {
    case NGHTTP2_HEADERS: {
      frames_.on_block_complete();
      Call* call = call_of(frame.hd.stream_id);
      if (call == nullptr || closing_) break;
      if (server_ && call->in.has_headers() && !end_stream) {  // neither the first block nor trailers
        malformed(call, frame);
        break;
      }
      if (end_stream) end_of_request(call);
      if (!call->in.is_discarding()) headers_complete(call, end_stream);
      account(call);
      if (ledger_.uncharged() > kUnsettled) settle();
      break;
    }
    case NGHTTP2_DATA: {
      Call* call = call_of(frame.hd.stream_id);
      if (call == nullptr || !end_stream) break;
      end_of_request(call);
      if (!call->in.is_discarding()) tell_half_close(call);
      break;
    }
    case NGHTTP2_RST_STREAM:
      current_reset_ = true;
      break;
    case NGHTTP2_SETTINGS:
      if ((frame.hd.flags & NGHTTP2_FLAG_ACK) != 0 || settings_seen_) break;
      settings_seen_ = true;
      deadlines_.clear(Deadline::kHandshake);
      peer_ready();
      reschedule();
      break;
    case NGHTTP2_PING:
      ping_received(frame.ping);
      break;
    case NGHTTP2_GOAWAY:
      peer_goaway();
      break;
    default:
      break;
  }
  return 0;
}

void SessionCore::end_of_request(Call* call) {
  if (call->in.on_end()) {
    counts_.set_silent(*call, false);
    begin_work(call);
  }
}

void SessionCore::begin_work(Call* call) {
  counts_.set_asked(*call, true);
  counts_.set_in_work(*call, !call->out.has_started() && !call->count_slot.is_released());
}

void SessionCore::ping_received(const nghttp2_ping& ping) {
  if ((ping.hd.flags & NGHTTP2_FLAG_ACK) != 0) {
    if (draining_ && deadlines_.is_set(Deadline::kDrain) &&
        std::equal(kDrainPing, kDrainPing + 8, ping.opaque_data)) {
      deadlines_.clear(Deadline::kDrain);
      drain_step();
    }
    return;
  }
  if (!server_ || limits_.keepalive_min_time_ns == 0) return;
  // Over TLS, etcd serves with Go's own HTTP/2, which has no such rules. noise() still cuts off a flood.
  if (connection_->info().secure != 0) return;
  uint64_t least = call_count_ == 0 ? kPingsWithoutCalls : limits_.keepalive_min_time_ns;
  if (!keep_alive_.allows_ping(least, now_)) goaway(NGHTTP2_ENHANCE_YOUR_CALM, "too_many_pings");
}

int SessionCore::stream_closed(int32_t stream_id, uint32_t error) {
  bool peer_reset = std::exchange(current_reset_, false);
  Call* call = call_of(stream_id);
  if (call == nullptr) return 0;
  if (current_ == call) current_ = nullptr;
  call->stream_id = 0;
  if (!peer_reset && error == NGHTTP2_NO_ERROR && !call->state.is_shed()) floods_.on_call_completed();
  if (!peer_reset && !call->in.has_end())
    frames_.expect_late(2 * std::max<uint64_t>(options_.stream_window, call->window));
  stream_over(call, error, peer_reset);
  return 0;
}

// ---- Messages --------------------

int SessionCore::body(int32_t stream_id, const uint8_t* data, uint64_t size) {
  // The connection's window never waits for core: one call that is not read must not stop the others.
  nghttp2_session_consume_connection(http2_, size);
  Call* call = call_of(stream_id);
  current_ = call;
  if (call == nullptr || closing_ || call->in.is_discarding()) return 0;
  receive(call, data, size);
  if (call->session == nullptr) return 0;
  account(call);
  if (call->in.knows_length() && call->in.announced() <= kFitsInFrame && !call->in.mark_incomplete())
    noise(kCutMessage);
  return 0;
}

void SessionCore::receive(Call* call, const uint8_t* data, uint64_t size) {
  if (call->in.must_hold()) {
    call->in.hold(data, size);
    return;
  }
  while (size > 0 && call->in.may_deliver()) {
    if (take_message(call, &data, &size)) continue;
    if (!call->in.is_parked()) return;
    break;
  }
  if (size > 0 && !call->in.is_discarding()) call->in.hold(data, size);
}

// Delivers one message if it is complete. False: it is not, or the call has failed.
bool SessionCore::take_message(Call* call, const uint8_t** data, uint64_t* size) {
  plugin::Buffer message;
  uint64_t before = *size;
  const bool held = call->in.held() != 0;
  MessageReader::Outcome outcome = call->in.feed(data, size, limits_.max_receive_message, &message);
  uint64_t used = before - *size;
  if (held) call->in.drop_held(used);
  if (outcome == MessageReader::Outcome::kNeedMore && !admit(call)) {
    call->withheld += static_cast<uint32_t>(used);
    return false;
  }
  if (call->stream_id != 0) nghttp2_session_consume_stream(http2_, call->stream_id, used);
  if (outcome == MessageReader::Outcome::kNeedMore) return false;
  if (outcome != MessageReader::Outcome::kMessage) {
    leave_room(call);
    reject(call, outcome);
    return false;
  }
  floods_.on_progress(call->in.mark_complete() ? 1 + kCutMessage : 1);
  if (call->in.flag() != 0 && !message.empty()) {
    const uint64_t inflated = declared_size(message.view());
    if (limits_.max_receive_message != 0 && inflated > limits_.max_receive_message) {
      refuse_message(call, kGrpcResourceExhausted,
                     "grpc: received message after decompression larger than max (" +
                         std::to_string(inflated) + " vs. " + std::to_string(limits_.max_receive_message) +
                         ")");
      return false;
    }
    // A few kilobytes can become megabytes, so flow control does not bound them: they wait for memory.
    if (inflated >= plugin::Intake::kLargeRequest) {
      call->in.park(std::move(message));
      call->in.set_parked(true);
      parked_.push_back(call);
      want_flush();
      return false;
    }
    if (!decompress(call, &message)) return false;
  }
  deliver(call, std::move(message));
  return true;
}

// False: the data is invalid, and the call has failed.
bool SessionCore::decompress(Call* call, plugin::Buffer* message) {
  plugin::Buffer inflated;
  if (const char* error = gunzip(message->view(), &inflated)) {
    refuse_message(call, kGrpcInternal,
                   std::string("grpc: failed to decompress the message: gzip: ") + error);
    return false;
  }
  *message = std::move(inflated);
  return true;
}

uint64_t SessionCore::next_parked_size() {
  while (!parked_.empty() && parked_.front()->in.is_discarding()) {
    parked_.front()->in.set_parked(false);
    parked_.pop_front();
  }
  if (parked_.empty()) return 0;
  const uint64_t size = declared_size(parked_.front()->in.parked());
  return counts_.request_bytes() == 0 || counts_.request_bytes() + size <= kMaxLargeMessageBytes ? size : 0;
}

void SessionCore::deliver_parked() {
  Call* call = parked_.front();
  parked_.pop_front();
  call->in.set_parked(false);
  plugin::Buffer message = call->in.unpark();
  if (decompress(call, &message)) deliver(call, std::move(message));
  pump(call);
}

void SessionCore::deliver(Call* call, plugin::Buffer message) {
  call->in.use_credit();
  counts_.set_silent(*call, false);
  if (server_ && !call->in.has_credit())
    begin_work(call);  // a client need not say that its request has ended
  if (message.size() >= plugin::Intake::kLargeRequest) set_request(call, message.size());
  call->reader->on_message(std::move(message));
  // While core works on the last one it asked for, that one takes the room.
  if (call->in.has_credit()) leave_room(call);
}

bool SessionCore::admit(Call* call) {
  using Admission = ReceiveWindow<Call>::Admission;
  const Admission admission = window_.admit(*call);
  if (admission == Admission::kAdmitted) open_window(call);
  return admission != Admission::kWaiting;
}

// For all of the message that is let in, so that it need not wait for its windows one by one.
void SessionCore::open_window(Call* call) {
  if (call->stream_id == 0) return;
  const uint64_t window =
      std::max<uint64_t>(call->window_slot.admitted_bytes() + kMessagePrefix, options_.stream_window);
  call->window = static_cast<uint32_t>(std::min<uint64_t>(window, INT32_MAX));
  nghttp2_session_set_local_window_size(http2_, NGHTTP2_FLAG_NONE, call->stream_id,
                                        static_cast<int32_t>(call->window));
  want_flush();
}

void SessionCore::set_first_window() {
  if (!window_.adapt_first_window(ledger_.unasked(), options_.stream_window)) return;
  const nghttp2_settings_entry setting = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, window_.first_window()};
  nghttp2_submit_settings(http2_, NGHTTP2_FLAG_NONE, &setting, 1);
  want_flush();
}

// The message has come, or never will.
void SessionCore::leave_room(Call* call) {
  window_.leave(*call, [this](Call* next) {
    if (http2_ == nullptr || next->stream_id == 0) return;
    open_window(next);
    nghttp2_session_consume_stream(http2_, next->stream_id, std::exchange(next->withheld, 0));
    want_flush();
  });
}

// What core's request() has set free. Never runs inside a callback of nghttp2.
void SessionCore::pump(Call* call) {
  while (call->in.held() != 0 && call->in.may_deliver()) {
    const uint8_t* data = call->in.held_data();
    uint64_t size = call->in.held();
    if (!take_message(call, &data, &size)) break;
  }
  account(call);
  if (call->stream_id == 0) {
    drained(call);
    return;
  }
  if (call->in.is_discarding() || call->in.held() != 0) return;
  if (call->in.has_end()) {
    tell_half_close(call);
  }
  if (http2_ != nullptr && nghttp2_session_want_write(http2_) != 0) want_flush();  // WINDOW_UPDATE
}

void SessionCore::tell_half_close(Call* call) {
  if (!server_ || call->reader == nullptr || !call->in.take_end()) return;
  if (call->in.is_http() && call->in.inside_message()) {
    floods_.on_progress(call->in.mark_complete() ? 1 + kCutMessage : 1);
    deliver(call, call->in.take_message());
    account(call);
    if (call->in.is_discarding()) return;
  }
  if (call->in.inside_message()) {
    refuse_message(call, kGrpcInternal, "unexpected EOF");
  } else {
    call->reader->on_half_close();
  }
}

void SessionCore::reject(Call* call, MessageReader::Outcome outcome) {
  switch (outcome) {
    case MessageReader::Outcome::kTooLarge:
      if (call->in.is_http())
        return refuse_message(call, kGrpcResourceExhausted, http_body_too_large(max_http_message(limits_)));
      refuse_message(call, kGrpcResourceExhausted,
                     "grpc: received message larger than max (" + std::to_string(call->in.announced()) +
                         " vs. " + std::to_string(limits_.max_receive_message) + ")");
      break;
    case MessageReader::Outcome::kCompressed:
      refuse_message(call, kGrpcInternal, "grpc: compressed flag set with identity or empty encoding");
      break;
    default:
      refuse_message(call, kGrpcInternal,
                     "grpc: received unexpected payload format " + std::to_string(call->in.flag()));
      break;
  }
}

}  // namespace quorate::grpc
