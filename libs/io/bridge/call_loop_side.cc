// What a BridgedCall does on the event loop.
#include <algorithm>

#include "libs/io/bridge/bridged_call.h"
#include "libs/io/bridge/copied_fields.h"
#include "quorate/plugin/transport_intake.h"

namespace quorate::host {
namespace {

constexpr uint32_t kGrpcInternal = 13, kGrpcUnavailable = 14;

int64_t memory_of_early(const plugin::Buffer& message) {
  constexpr int64_t kOverhead = 96;
  return static_cast<int64_t>(message.size()) + kOverhead;
}

}  // namespace

using plugin::Buffer;
using plugin::Header;
using plugin::View;

// The client may have cancelled the call by the time it runs.
template <typename F>
void BridgedCall::to_transport(F action) {
  if (!is_open_) return;
  connection_->bridge().to_io().push([self = share(), action = std::move(action)] {
    if (self->writer_) action(*self);
  });
}

void* BridgedCall::query(const char* id) noexcept {
  return long_message_ != nullptr && std::string_view(id) == LongMessage::kId
             ? static_cast<LongMessage*>(this)
             : nullptr;
}

void BridgedCall::start(plugin::CallInfo info) {
  info.connection = connection_->connection_.get();
  connection_->calls_->on_call(info, this, reader_.out());
  if (!reader_) fail(kGrpcInternal, "no handler accepted the call");
}

void BridgedCall::start(plugin::HttpRequest request) {
  request.connection = connection_->connection_.get();
  plugin::Ref<plugin::HttpReader> reader;
  connection_->requests_->on_request(request, this, reader.out());
  reader_ = std::move(reader);
  if (!reader_) abort();
}

// ---- The request

void BridgedCall::receive(Buffer message) {
  if (!is_open_) return;
  if (credit_ != 0 && !early_) {
    --credit_;
    return reader_->on_message(std::move(message));
  }
  connection_->account_.charge(memory_of_early(message));
  // It no longer waits only for core, and must not hold up other clients' uploads.
  if (message.size() >= plugin::Intake::kLargeRequest) request(0);
  if (!early_) early_ = std::make_unique<std::list<Buffer>>();
  early_->push_back(std::move(message));
}

Buffer BridgedCall::take_early() {
  Buffer message = std::move(early_->front());
  early_->pop_front();
  if (early_->empty()) early_.reset();
  connection_->account_.charge(-memory_of_early(message));
  return message;
}

void BridgedCall::receive_half_close() {
  if (!is_open_ || is_websocket_) return;  // only the handshake has ended
  half_close_due_ = early_ != nullptr;
  if (!half_close_due_) reader_->on_half_close();
}

void BridgedCall::request(uint64_t messages) noexcept {
  if (!is_open_) return;
  if (early_ && messages != 0 && credit_ == 0) connection_->bridge().resume_later(this);
  credit_ += std::min(messages, UINT64_MAX - credit_);
  to_transport([messages](BridgedCall& call) { call.add_credit(messages); });
}

void BridgedCall::resume() {
  using plugin::EndCause;
  while (is_open_ && early_ && credit_ != 0) {
    --credit_;
    reader_->on_message(take_early());
  }
  if (half_close_due_) receive_half_close();
  if (!is_open_) end({.cause = has_failed_ ? EndCause::kProtocolError : EndCause::kFinished, .code = code_});
}

// ---- The response

void BridgedCall::headers(View<Header> metadata) noexcept {
  to_transport(
      [fields = CopiedFields({}, metadata)](BridgedCall& call) { call.grpc().headers(fields.headers()); });
}

void BridgedCall::respond(uint32_t status, View<Header> headers, uint64_t body_size) noexcept {
  is_websocket_ = status == 101;
  to_transport([status, body_size, fields = CopiedFields({}, headers)](BridgedCall& call) {
    call.http().respond(status, fields.headers(), body_size);
  });
}

void BridgedCall::begin(uint64_t size) noexcept {
  to_transport([size](BridgedCall& call) { call.long_message_->begin(size); });
}

void BridgedCall::begin_message(uint64_t size) noexcept {
  to_transport([size](BridgedCall& call) { call.http().begin_message(size); });
}

void BridgedCall::send(Output kind, View<Buffer> bytes) {
  if (!is_open_) return;
  uint64_t size = 0;
  for (const Buffer& piece : bytes) size += piece.size();
  in_window_ += std::min(size, connection_->account_.free_output_window());
  connection_->on_output(size);
  if (!connection_->account_.charge_output(size)) {
    fail(kGrpcUnavailable, "the connection is over its memory budget; retry");
    bytes = {};  // a refused charge counts too, and is released like any other
  }
  in_flight_ += size;
  writable_due_ = writable_due_ || is_congested();
  Mailbox& mailbox = connection_->bridge().to_io();
  mailbox.attach(bytes);
  mailbox.push([self = share(), kind, pieces = bytes.size, size] { self->deliver(kind, pieces, size); });
}

// Bytes that are merely unreported must not make a client look slow.
uint64_t BridgedCall::queued_bytes() noexcept {
  return queued_ + in_flight_ - std::min(in_flight_, in_window_ + BridgedConnection::kSlackBytes);
}

bool BridgedCall::is_congested() {
  const uint64_t queued = queued_bytes();
  if (queued == 0) return false;
  const uint64_t mark = connection_->connection_->info().limits->send_mark;
  return mark != 0 && queued > mark / 2;
}

void BridgedCall::receive_report(uint64_t delivered, uint64_t queued) {
  if (!is_open_) return;
  in_flight_ -= delivered;
  in_window_ -= std::min(in_window_, delivered);
  queued_ = queued;
  const bool was_congested = std::exchange(writable_due_, is_congested());
  if (was_congested && !writable_due_) reader_->on_writable();
}

// ---- The end

void BridgedCall::finish(uint32_t code, plugin::ByteView text, View<Header> trailers) noexcept {
  to_transport([code, fields = CopiedFields({text}, trailers)](BridgedCall& call) {
    call.grpc().finish(code, fields.text(0), fields.headers());
    call.drop_writer();
  });
  close(code);
}

void BridgedCall::finish() noexcept {
  to_transport([](BridgedCall& call) {
    call.http().finish();
    call.drop_writer();
  });
  close(0);
}

void BridgedCall::abort() noexcept {
  to_transport([](BridgedCall& call) {
    call.http().abort();
    call.drop_writer();
  });
  has_failed_ = has_failed_ || is_open_;
  close(kGrpcUnavailable);
}

void BridgedCall::fail(uint32_t code, std::string_view why) {
  if (!is_open_) return;
  has_failed_ = true;
  is_http_ ? abort() : finish(code, {why.data(), why.size()}, {});
}

// Core gets its on_end() in this iteration: to wait for the transport's would cost another crossing.
void BridgedCall::close(uint32_t code) {
  if (!std::exchange(is_open_, false)) return;
  code_ = static_cast<uint8_t>(code);
  connection_->bridge().resume_later(this);
}

void BridgedCall::end(const plugin::End& how) {
  is_open_ = false;
  while (early_) take_early();
  if (reader_) std::exchange(reader_, nullptr)->on_end(how);
}

}  // namespace quorate::host
