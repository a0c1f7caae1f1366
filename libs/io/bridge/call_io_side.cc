// What a BridgedCall does on the I/O thread.
#include <algorithm>

#include "gateway/json_api.h"
#include "libs/io/bridge/bridged_call.h"
#include "libs/io/bridge/copied_fields.h"

namespace quorate::host {

using plugin::Ref;

BridgedCall::BridgedCall(BridgedConnection* connection, const plugin::CallInfo& info,
                         plugin::ServerWriter* writer)
    : is_http_(false),
      connection_(Ref<BridgedConnection>::share(connection)),
      long_message_(static_cast<LongMessage*>(writer->query(LongMessage::kId))),
      writer_(Ref<plugin::Writer>::share(writer)) {
  CopiedFields head({info.method, info.authority}, info.metadata);
  const uint64_t size = head.size();
  connection->bridge().to_loop().push(
      [self = share(), head = std::move(head), deadline = info.deadline_ns] {
        self->start(plugin::CallInfo{.method = head.text(0),
                                     .authority = head.text(1),
                                     .metadata = head.headers(),
                                     .deadline_ns = deadline});
      },
      size);
}

BridgedCall::BridgedCall(BridgedConnection* connection, const plugin::HttpRequest& request,
                         plugin::HttpWriter* writer)
    : is_http_(true),
      connection_(Ref<BridgedConnection>::share(connection)),
      writer_(Ref<plugin::Writer>::share(writer)) {
  if (gateway::has_object_stream(request)) splitter_.emplace();
  CopiedFields head({request.method, request.target, request.authority}, request.headers);
  const uint64_t size = head.size();
  connection->bridge().to_loop().push(
      [self = share(), head = std::move(head), is_websocket = request.is_websocket] {
        self->start(plugin::HttpRequest{.method = head.text(0),
                                        .target = head.text(1),
                                        .authority = head.text(2),
                                        .headers = head.headers(),
                                        .is_websocket = is_websocket});
      },
      size);
}

uint64_t BridgedCall::find_message_end(plugin::ByteView bytes) noexcept {
  return splitter_ ? splitter_->find_end({bytes.chars(), bytes.size}) : 0;
}

void BridgedCall::on_message(plugin::Buffer message) noexcept {
  constexpr uint64_t kSmallBytes = 1024;
  if (!writer_) return;
  const uint64_t size = message.size();
  transport_credit_ -= std::min<uint64_t>(transport_credit_, 1);
  was_small_ = size <= kSmallBytes;
  connection_->bridge().to_loop().push(
      [self = share(), message = std::move(message)]() mutable { self->receive(std::move(message)); }, size);
  read_ahead();
}

// Core asks for a stream's messages one by one. Without this, each would take a round trip between the
// threads.
void BridgedCall::read_ahead() {
  constexpr uint32_t kMaxPerCall = 64, kMaxPerConnection = 256;
  if (!is_stream_ || !was_small_ || transport_credit_ != 0) return;
  if (credit_ahead_ == kMaxPerCall || connection_->early_messages_ == kMaxPerConnection) return;
  ++credit_ahead_;
  ++connection_->early_messages_;
  transport_credit_ = 1;
  writer_->request(1);
}

void BridgedCall::add_credit(uint64_t messages) {
  if (messages == 0) return writer_->request(0);
  is_stream_ = true;
  const auto used = static_cast<uint16_t>(std::min<uint64_t>(messages, credit_ahead_));
  credit_ahead_ -= used;
  connection_->early_messages_ -= used;
  if (messages == used) return read_ahead();
  transport_credit_ += std::min(messages - used, UINT64_MAX - transport_credit_);
  writer_->request(messages - used);
}

void BridgedCall::on_half_close() noexcept {
  if (writer_) connection_->bridge().to_loop().push([self = share()] { self->receive_half_close(); });
}

void BridgedCall::on_writable() noexcept {
  if (!writer_) return;
  mark_changed();
  connection_->on_change(BridgedConnection::kSlackBytes);
}

void BridgedCall::on_end(const plugin::End& end) noexcept {
  if (!writer_) return;  // core has finished the call
  drop_writer();
  connection_->bridge().to_loop().push(
      [self = share(), cause = end.cause, code = end.code, why = CopiedFields({end.text}, {})] {
        self->end({.cause = cause, .code = code, .text = why.text(0)});
      });
}

void BridgedCall::drop_writer() {
  if (writer_) connection_->bridge().uncount_call(period_);
  connection_->early_messages_ -= std::exchange(credit_ahead_, 0);
  writer_.reset();
  // A unary call ends right after its write, and need not stay in memory for a report.
  auto& changed = connection_->changed_calls_;
  if (!changed.empty() && changed.back().get() == this) changed.pop_back();
}

void BridgedCall::deliver(Output kind, uint64_t pieces, uint64_t size) {
  const plugin::View<plugin::Buffer> bytes = connection_->bridge().to_io().take_attached(pieces);
  connection_->delivered_ += size;
  connection_->on_change(0);
  if (!writer_) return;
  delivered_ += size;
  mark_changed();
  switch (kind) {
    case Output::kMessage:
      return writer_->write(bytes);
    case Output::kPiece:
      return long_message_->piece(bytes);
    case Output::kHttpPart:
      return http().write_part(bytes);
  }
}

void BridgedCall::mark_changed() {
  if (!std::exchange(has_changed, true)) connection_->changed_calls_.push_back(share());
}

bool BridgedCall::report() {
  if (!writer_) return false;
  const uint64_t queued = writer_->queued_bytes();
  if (std::exchange(reported_queue_, queued) != queued || delivered_ != 0) {
    connection_->bridge().to_loop().push([self = share(), delivered = std::exchange(delivered_, 0), queued] {
      self->receive_report(delivered, queued);
    });
  }
  return queued != 0;
}

}  // namespace quorate::host
