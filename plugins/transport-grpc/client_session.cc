#include "client_session.h"

#include <charconv>

#include "grpc_text.h"
#include "quorate/plugin/base64.h"
#include "quorate/plugin/bytes.h"

namespace quorate::grpc {
namespace {

using plugin::Code;
using plugin::EndCause;
using plugin::Status;

uint32_t number(std::string_view value, uint32_t otherwise) {
  uint32_t n = 0;
  auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), n);
  return error == std::errc() && end == value.data() + value.size() ? n : otherwise;
}

}  // namespace

// ---- ClientCall --------------------

void ClientCall::write(plugin::View<plugin::Buffer> message) noexcept {
  if (!open() || out.is_finishing()) return;
  const uint64_t size = total_size(message);
  const uint64_t most = session->limits().max_send_message;
  if ((most != 0 && size > most) || size > UINT32_MAX) {
    give_up(EndCause::kCancelled, kGrpcResourceExhausted,
            "trying to send message larger than max (" + std::to_string(size) + " vs. " +
                std::to_string(most) + ")");
    return;
  }
  out.push(message, size);
  session->written(this);
}

void ClientCall::request(uint64_t messages) noexcept {
  if (open()) session->add_credit(this, messages);
}

void ClientCall::half_close() noexcept {
  if (!open() || out.is_finishing()) return;
  out.finish();
  session->resume(this);
}

void ClientCall::cancel() noexcept {
  if (open()) give_up(EndCause::kCancelled, kGrpcCancelled, "context canceled");
}

// Resets the stream; core hears of it when the stream has closed, not within its own call.
void ClientCall::give_up(EndCause cause, uint32_t code, std::string why) {
  if (has_local_end_) return;
  has_local_end_ = true;
  local_cause_ = cause;
  local_code_ = code;
  local_text_ = std::move(why);
  out.finish();
  in.reset();
  out.clear();
  session->give_up(this);
}

// ---- ClientSessionImpl --------------------

ClientSessionImpl::ClientSessionImpl(plugin::Connection* connection, const Options& options,
                                     const plugin::DialInfo& info)
    : SessionOf(connection, options, false), authority_(as_text(info.authority)), events_(info.events) {}

Status ClientSessionImpl::make(plugin::Connection* connection, const Options& options,
                               const plugin::DialInfo& info, plugin::ClientSession** out) {
  auto session = plugin::Ref<ClientSessionImpl>::adopt(new ClientSessionImpl(connection, options, info));
  Status status = session->start();
  if (status.ok()) *out = session.detach();
  return status;
}

Status ClientSessionImpl::open_call(const plugin::CallInfo& info, plugin::StreamReader* reader,
                                    plugin::ClientWriter** out) noexcept {
  return plugin::guarded([&] { return open(info, reader, out); });
}

Status ClientSessionImpl::open(const plugin::CallInfo& info, plugin::StreamReader* reader,
                               plugin::ClientWriter** out) {
  if (http2_ == nullptr || closing() || draining_ || server_drains_) {
    return Status(Code::kRetryable, "transport-grpc: the connection accepts no new calls");
  }
  HeaderList& list = scratch_headers();
  list.add_static(":method", "POST");
  list.add_static(":scheme", connection_->info().secure != 0 ? "https" : "http");
  list.add(":path", as_text(info.method));
  list.add(":authority", info.authority.empty() ? std::string_view(authority_) : as_text(info.authority));
  list.add_static("content-type", "application/grpc");
  list.add_static("user-agent", "quorate");
  list.add_static("te", "trailers");
  char timeout[16];
  if (info.deadline_ns != 0) {
    uint64_t now = connection_->now_ns();
    uint32_t size = format_timeout(info.deadline_ns > now ? info.deadline_ns - now : 1, timeout);
    // In the table, one that was damaged on its way would fail every later call with the same timeout.
    list.add_unindexed("grpc-timeout", {timeout, size});
  }
  list.add_metadata(info.metadata);
  auto call = plugin::Ref<ClientCall>::adopt(new ClientCall);
  int32_t stream = nghttp2_submit_request(http2_, nullptr, list.data(), list.size(), body_of(call.get()),
                                          static_cast<Call*>(call.get()));
  if (stream < 0) return Status(Code::kRetryable, std::string("transport-grpc: ") + nghttp2_strerror(stream));
  call->stream_id = stream;
  call->out.start_with_body();
  reader->retain();
  call->reader = reader;
  link(call.get());
  account(call.get());
  call->retain();  // core's, next to the session's
  *out = call.detach();
  want_flush();
  reschedule();
  return {};
}

void ClientSessionImpl::field(Call* base, std::string_view name, std::string_view value) {
  auto* call = static_cast<ClientCall*>(base);
  if (name == ":status") {
    call->http_status_ = number(value, 0);
  } else if (name == "content-type") {
    call->has_content_type_ = true;
    call->is_grpc_ = value.substr(0, 16) == "application/grpc";
  } else if (name == "grpc-status") {
    call->has_grpc_status_ = true;
    call->grpc_status_ = number(value, kGrpcUnknown);
  } else if (name == "grpc-message") {
    call->fields_.keep(HeaderBlock::kMessage, value);
  } else if (is_binary_header(name)) {
    uint8_t* into = call->fields_.add_room(name, plugin::max_decoded_size(value));
    const std::optional<size_t> size = plugin::decode_base64(value, reinterpret_cast<char*>(into));
    call->fields_.shrink_last(size.value_or(0));
  } else if (!is_reserved_header(name)) {
    call->fields_.add(name, value);
  }
}

void ClientSessionImpl::headers_complete(Call* base, bool end_stream) {
  auto* call = static_cast<ClientCall*>(base);
  if (end_stream) return;  // trailers, or an answer without a body: told when the stream has closed
  if (call->in.has_headers() || call->http_status_ / 100 == 1) return;
  call->in.on_headers();
  if (call->http_status_ == 200 && call->is_grpc_) {
    call->reader->on_headers(call->fields_.view());
    return;
  }
  uint32_t code = call->http_status_ == 200 ? kGrpcUnknown : code_of_http_status(call->http_status_);
  call->give_up(EndCause::kProtocolError, code,
                call->http_status_ == 200 ? "the server's content-type is not gRPC's"
                                          : "unexpected HTTP status code received from server: " +
                                                std::to_string(call->http_status_));
}

void ClientSessionImpl::refuse_message(Call* base, uint32_t code, std::string_view why) {
  static_cast<ClientCall*>(base)->give_up(EndCause::kProtocolError, code, std::string(why));
}

void ClientSessionImpl::stream_over(Call* base, uint32_t error, bool peer_reset) {
  auto* call = static_cast<ClientCall*>(base);
  if (call->state.has_ended()) return detach(call);
  if (call->has_local_end_) {
    end(call, call->local_cause_, call->local_code_, call->local_text_);
  } else if (call->in.has_end() && error == NGHTTP2_NO_ERROR) {
    if (call->in.held() != 0) return;  // core has not asked for the last messages yet
    end_of_answer(call);
    return;
  } else {
    end(call, peer_reset || error == NGHTTP2_REFUSED_STREAM ? EndCause::kCancelled : EndCause::kProtocolError,
        code_of_http2_error(error),
        std::string("stream terminated by RST_STREAM with error code: ") + nghttp2_http2_strerror(error));
  }
  detach(call);
  finish_drain();
}

void ClientSessionImpl::drained(Call* base) {
  auto* call = static_cast<ClientCall*>(base);
  if (!call->has_local_end_) return call->in.held() == 0 ? end_of_answer(call) : void();
  end(call, call->local_cause_, call->local_code_, call->local_text_);
  detach(call);
  finish_drain();
}

void ClientSessionImpl::end_of_answer(ClientCall* call) {
  if (call->has_grpc_status_ && !call->in.inside_message()) {
    std::string why = percent_decode(call->fields_.text(HeaderBlock::kMessage));
    plugin::End e;
    e.cause = EndCause::kFinished;
    e.code = call->grpc_status_;
    e.text = {why.data(), why.size()};
    e.trailers = call->fields_.view();
    end(call, e);
  } else if (call->http_status_ != 200) {
    end(call, EndCause::kProtocolError, code_of_http_status(call->http_status_),
        "unexpected HTTP status code received from server: " + std::to_string(call->http_status_));
  } else {
    end(call, EndCause::kProtocolError, kGrpcInternal,
        call->in.inside_message() ? "unexpected EOF" : "server closed the stream without sending trailers");
  }
  detach(call);
  finish_drain();
}

void ClientSessionImpl::peer_ready() {
  if (events_ != nullptr) events_->on_ready();
}

void ClientSessionImpl::peer_goaway() {
  if (std::exchange(server_drains_, true)) return;
  if (events_ != nullptr) events_->on_draining();
  finish_drain();
}

void ClientSessionImpl::drain() noexcept {
  if (http2_ == nullptr || draining_) return;
  draining_ = true;
  finish_drain();
}

void ClientSessionImpl::finish_drain() {
  if ((!draining_ && !server_drains_) || call_count_ != 0 || drain_final_ || http2_ == nullptr) return;
  drain_final_ = true;
  nghttp2_submit_goaway(http2_, NGHTTP2_FLAG_NONE, 0, NGHTTP2_NO_ERROR, nullptr, 0);
  want_flush();
}

}  // namespace quorate::grpc
