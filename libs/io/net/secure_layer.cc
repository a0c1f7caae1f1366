#include "libs/io/net/secure_layer.h"

#include "base/assert.h"
#include "quorate/plugin/bytes.h"

namespace quorate::host {

using plugin::Buffer;
using plugin::ByteView;
using plugin::Code;
using plugin::Status;

Status SecureLayer::open(plugin::Channel& channel, const plugin::ConnectionInfo& info,
                         const std::string& server_name, const std::string& alpn) {
  QUORATE_ASSERT(!filter_, "a layer has one filter");
  const plugin::Side side = is_dialling() ? plugin::Side::kClient : plugin::Side::kServer;
  Status status = channel.secure(info, side, as_bytes(server_name), as_bytes(alpn), filter_.out());
  if (!status.ok()) return status;
  if (!filter_) return Status(Code::kInvalid, kNoFilter);
  end_ = static_cast<plugin::FilterEnd*>(filter_->query(plugin::FilterEnd::kId));
  return {};
}

Status SecureLayer::decrypt(ByteView bytes, std::vector<uint8_t>* plaintext) {
  QUORATE_ASSERT(filter_ && plaintext->empty(), "an open filter decrypts into an empty buffer");
  if (!bytes.empty()) has_received_ = true;
  if (received_.empty()) received_.swap(*plaintext);
  Status status = bytes.empty() ? filter_->resume(this) : filter_->from_wire(bytes, this);
  *plaintext = std::exchange(received_, {});
  if (status.ok() && !is_secured_ && !plaintext->empty())
    return Status(Code::kInternal, "the auth plugin delivered data before the end of its handshake");
  return status;
}

Status SecureLayer::encrypt() {
  while (output_.ready_pieces() == 0 && !unsent_.empty()) {
    const uint64_t before = unsent_.bytes();
    Status status = unsent_.encrypt_some(filter_.get(), this);
    output_.remove_plaintext(before - unsent_.bytes());
    if (!status.ok()) return status;
  }
  return {};
}

void SecureLayer::describe(plugin::ConnectionInfo* info) {
  QUORATE_ASSERT(is_secured_, "only a finished handshake has a result");
  if (void* found = filter_->query(plugin::ClientCertificate::kId))
    certificate_ =
        plugin::Ref<plugin::ClientCertificate>::share(static_cast<plugin::ClientCertificate*>(found));
  info->secure = 1;
  info->alpn = as_bytes(alpn_);
  info->principal = as_bytes(principal_);
}

SecureLayer::OnSecured SecureLayer::end_handshake() {
  ticket_.reset();
  return std::exchange(on_secured_, nullptr);
}

bool SecureLayer::can_hand_off() const {
  auto* const movable = static_cast<plugin::MovableFilter*>(filter_->query(plugin::MovableFilter::kId));
  return movable != nullptr && movable->can_move();
}

SecureLayer::Handoff SecureLayer::hand_off() {
  QUORATE_ASSERT(is_secured_ && unsent_.empty(), "a filter moves between its handshake and its session");
  return {filter_, std::exchange(end_, nullptr)};
}

void SecureLayer::close() {
  end_ = nullptr;
  if (const auto filter = std::exchange(filter_, nullptr)) (void)filter->close(this);
}

void SecureLayer::release() {
  end_ = nullptr;
  filter_ = nullptr;
}

void SecureLayer::stop_sending() {
  is_sending_ = false;
  unsent_ = {};
}

void SecureLayer::to_wire(plugin::View<Buffer> bytes) noexcept {
  if (!is_sending_) return;
  for (const Buffer& piece : bytes) {
    if (!piece.empty()) output_.push(piece);
  }
}

void SecureLayer::plaintext(ByteView bytes) noexcept {
  received_.insert(received_.end(), bytes.data, bytes.data + bytes.size);
}

void SecureLayer::secured(ByteView alpn, ByteView principal) noexcept {
  if (std::exchange(is_secured_, true)) return;
  alpn_.assign(alpn.chars(), alpn.size);
  principal_.assign(principal.chars(), principal.size);
}

}  // namespace quorate::host
