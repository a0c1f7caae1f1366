#include "host/net/io/io_socket.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <string>

#include "host/net/send_helper.h"

namespace quorate::host {

using plugin::ByteView;
using plugin::Status;

namespace {

Status failed(int64_t error) {
  std::array<char, 128> text{};
  return {plugin::Code::kIo, std::string("the connection failed: ") +
                                 strerror_r(static_cast<int>(error), text.data(), text.size())};
}

}  // namespace

IoSocket::News IoSocket::send(BufferQueue* plaintext, bool report_sent) {
  const std::lock_guard lock(mutex_);
  reports_sent_ = report_sent;
  const bool needs_thread = !plaintext->empty() && !std::exchange(is_scheduled_, true);
  to_send_.take_all(plaintext);
  return {std::exchange(sent_, 0), has_stopped_, needs_thread};
}

IoSocket::News IoSocket::collect(std::vector<uint8_t>* input) {
  const std::lock_guard lock(mutex_);
  is_reported_ = false;
  input->swap(received_);
  return {std::exchange(sent_, 0), has_stopped_,
          std::exchange(waits_for_room_, false) && !std::exchange(is_scheduled_, true)};
}

Status IoSocket::take_back(std::vector<uint8_t>* input, BufferQueue* wire, BufferQueue* unencrypted) {
  is_taken_back_.store(true);
  const std::lock_guard io_lock(io_mutex_);
  const std::lock_guard lock(mutex_);
  input->insert(input->end(), received_.begin(), received_.end());
  wire->take_all(&wire_);
  unencrypted->take_all(&unencrypted_);
  (filter_ != nullptr ? unencrypted : wire)->take_all(&to_send_);
  return error_;
}

IoSocket::Outcome IoSocket::serve(uint32_t events, size_t window, Scratch* scratch) {
  const std::lock_guard io_lock(io_mutex_);
  if (is_stopped_ || is_taken_back()) return {};
  size_t room = 0;
  {
    const std::lock_guard lock(mutex_);
    if (events == 0) is_scheduled_ = false;
    unreported_ += to_send_.bytes();
    (filter_ != nullptr ? unencrypted_ : wire_).take_all(&to_send_);
    room = window - std::min(window, received_.size());
  }
  // The loop will get the same event, and knows what to do.
  if ((events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) stop({});
  if ((events & EPOLLIN) != 0) is_readable_ = true;
  const ByteView input = is_readable_ && room != 0 && !is_stopped_ ? read(room, scratch) : ByteView();
  const uint64_t sent = write();

  const std::lock_guard lock(mutex_);
  received_.insert(received_.end(), input.data, input.data + input.size);
  sent_ += sent;
  has_stopped_ = is_stopped_;
  waits_for_room_ = is_readable_ && received_.size() >= window;
  const bool has_news = !input.empty() || is_stopped_ || (sent != 0 && reports_sent_);
  const bool has_work = !wire_.empty() || !unencrypted_.empty() || (is_readable_ && !waits_for_room_);
  return {has_news && !std::exchange(is_reported_, true),
          has_work && !is_stopped_ && !std::exchange(is_scheduled_, true)};
}

// Returns plaintext, which lives in the scratch space.
ByteView IoSocket::read(size_t room, Scratch* scratch) {
  room = std::min(room, scratch->wire.size());
  const ssize_t size = recv(fd_, scratch->wire.data(), room, 0);
  if (size <= 0) {
    is_readable_ = size < 0 && errno == EINTR;
    if (size == 0) stop({});
    if (size < 0 && errno != EINTR && errno != EAGAIN) stop(failed(errno));
    return {};
  }
  is_readable_ = static_cast<size_t>(size) == room;  // after a short read, more bytes raise a new event
  const ByteView bytes(scratch->wire.data(), static_cast<uint64_t>(size));
  if (filter_ == nullptr) return bytes;
  scratch->plaintext.clear();
  decrypted_ = &scratch->plaintext;
  Status status = filter_->from_wire(bytes, this);
  decrypted_ = nullptr;
  if (!status.ok()) {
    stop(std::move(status));
    return {};
  }
  if (end_ != nullptr && end_->has_ended()) stop({});
  return {scratch->plaintext.data(), scratch->plaintext.size()};
}

// Returns by how many bytes the queues have shrunk.
uint64_t IoSocket::write() {
  constexpr int kSendsAtOnce = 4;  // then other sockets have their turn
  for (int i = 0; i < kSendsAtOnce && !is_stopped_ && !is_taken_back(); ++i) {
    if (wire_.empty() && !unencrypted_.empty()) {
      if (Status s = unencrypted_.encrypt_some(filter_, this); !s.ok()) stop(std::move(s));
    }
    if (wire_.empty() || is_stopped_) break;
    std::array<iovec, BufferQueue::kPiecesPerSend> pieces;  // NOLINT(*-member-init): gather() fills it
    const int64_t size = send_now(fd_, wire_.gather(pieces));
    if (size >= 0)
      wire_.drop(static_cast<uint64_t>(size));
    else
      stop(size == -EAGAIN ? Status() : failed(-size));
  }
  const uint64_t left = std::min(unreported_, wire_.bytes() + unencrypted_.bytes());
  return std::exchange(unreported_, left) - left;
}

void IoSocket::stop(Status why) {
  is_stopped_ = true;
  error_ = std::move(why);
}

void IoSocket::to_wire(plugin::View<plugin::Buffer> bytes) noexcept {
  for (const plugin::Buffer& piece : bytes)
    if (!piece.empty()) wire_.push(piece);
}

void IoSocket::plaintext(ByteView bytes) noexcept {
  if (decrypted_ != nullptr) decrypted_->insert(decrypted_->end(), bytes.data, bytes.data + bytes.size);
}

}  // namespace quorate::host
