#include "server/rpc/own_call.h"
#include "flow/account.h"

#include <algorithm>
#include <cstring>

#include "server/rpc/service_context.h"

namespace quorate::server {

constexpr const char* kOwnCallId = "quorate.server.own-call";

OwnCall::OwnCall(Executor* executor, Reader reader, const Client& client)
    : executor_(executor),
      reader_(std::make_shared<Reader>(std::move(reader))),
      connection_(plugin::Ref<plugin::Connection>::share(client.connection)),
      passed_to_(plugin::Ref<plugin::ServerWriter>::share(client.passed_to)),
      most_bytes_(client.most_bytes) {}

plugin::Ref<OwnCall> OwnCall::start(ServiceContext& context, Caller caller, api::MethodId method,
                                    const plugin::Buffer& request, Reader reader, const Client& client) {
  auto call = plugin::make<OwnCall>(context.runtime().executor, std::move(reader), client);
  const std::string_view path = api::method(method).path;
  plugin::CallInfo info;
  info.method = {path.data(), path.size()};
  info.connection = client.connection;
  plugin::StreamReader* asked = nullptr;
  context.dispatcher().admit(info, std::move(caller), call.get(), &asked);
  if (asked == nullptr) return call;  // refused, and finished
  call->asked_ = plugin::Ref<plugin::StreamReader>::adopt(asked);
  asked->on_message(request);
  asked->on_half_close();
  return call;
}

void OwnCall::write(plugin::View<plugin::Buffer> message) noexcept {
  if (reader_ == nullptr) return;
  if (passed_to_) return piece(message);
  uint64_t size = 0;
  for (const plugin::Buffer& piece : message) size += piece.size();
  begin(size);
  piece(message);
  if (size == 0) deliver({});
}

api::RpcError OwnCall::too_large() {
  return {api::GrpcCode::kUnavailable, "etcdserver: the response is larger than the internal call allows"};
}

OnApplied OwnCall::take_on_applied(plugin::ServerWriter& writer) {
  auto* const call = static_cast<OwnCall*>(writer.query(kOwnCallId));
  if (call == nullptr || call->reader_ == nullptr) return nullptr;
  return std::exchange(call->reader_->applied, nullptr);
}

void* OwnCall::query(const char* id) noexcept {
  if (std::strcmp(id, kOwnCallId) == 0) return this;
  // Where somebody pays for it, the answer waits until there is room for all of it.
  const bool takes_parts = passed_to_ ? passed_to_->query(id) != nullptr : !connection_;
  return takes_parts && std::strcmp(id, plugin::LongMessage::kId) == 0
             ? static_cast<plugin::LongMessage*>(this)
             : nullptr;
}

void OwnCall::begin(uint64_t size) noexcept {
  if (reader_ != nullptr && reader_->size) reader_->size(size);
  if (passed_to_ || reader_ == nullptr) return;
  if (size > most_bytes_) {
    const api::RpcError error = too_large();
    return finish(static_cast<uint32_t>(error.grpc_code), {error.text.data(), error.text.size()}, {});
  }
  long_ = plugin::Buffer::allocate(size, &fill_);
  memory_ = flow::Reservation(flow::account_of(connection_.get()));
  memory_.grow(size);
  left_ = size;
}

void OwnCall::piece(plugin::View<plugin::Buffer> bytes) noexcept {
  if (passed_to_) {
    for (const plugin::Buffer& piece : bytes) {
      if (const auto reader = reader_) reader->message(piece);
    }
  }
  if (left_ == 0) return;
  for (const plugin::Buffer& piece : bytes) {
    const uint64_t size = std::min(left_, piece.size());
    if (size != 0) std::memcpy(fill_, piece.data(), size);
    fill_ += size;
    left_ -= size;
  }
  if (left_ == 0) deliver(std::exchange(long_, {}));
}

void OwnCall::deliver(plugin::Buffer message) {
  executor_->post(
      [self = plugin::Ref<OwnCall>::share(this), message = std::move(message), memory = std::move(memory_)] {
        if (auto reader = self->reader_) reader->message(message);
      });
}

void OwnCall::finish(uint32_t code, plugin::ByteView text, plugin::View<plugin::Header>) noexcept {
  // The call and this writer refer to each other, also if the loop ends before the task runs.
  const auto unlink = [](OwnCall* call) { plugin::Ref<OwnCall>::adopt(call)->asked_ = {}; };
  retain();
  executor_->post([self = std::unique_ptr<OwnCall, decltype(unlink)>(this, unlink),
                   error = api::RpcError{static_cast<api::GrpcCode>(code), {text.chars(), text.size}}] {
    const auto reader = std::exchange(self->reader_, nullptr);
    self->let_go(plugin::EndCause::kFinished);
    if (reader != nullptr) reader->end(error);
  });
}

void OwnCall::cancel() {
  reader_ = nullptr;
  let_go(plugin::EndCause::kCancelled);
}

void OwnCall::on_writable() {
  if (asked_) asked_->on_writable();
}

// The call and this refer to each other until now.
void OwnCall::let_go(plugin::EndCause cause) {
  passed_to_ = {};
  const plugin::Ref<plugin::StreamReader> asked = std::exchange(asked_, {});
  if (!asked) return;
  plugin::End end;
  end.cause = cause;
  asked->on_end(end);
}

}  // namespace quorate::server
