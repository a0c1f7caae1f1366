// A connection's move to an I/O thread and back, and its traffic meanwhile.
#include "host/net/io/thread_link.h"

#include <algorithm>
#include <cerrno>

#include "host/net/io/io_threads.h"
#include "host/net/secure_layer.h"

namespace quorate::host {

using plugin::Status;

namespace {

// A smaller answer is taken off the count of queued bytes with the next request, which saves a wake-up.
constexpr uint64_t kWorthReporting = 1024;
constexpr uint64_t kBytesPerTraffic = 4096;  // that cost about as much as one more system call

}  // namespace

bool SocketConnection::is_on_thread() const { return link_ && link_->socket; }

void SocketConnection::move_to_thread() {
  const bool is_plain_case = state_ == State::kOpen && is_client_ && !link_ && queued_ == 0 && !paused_ &&
                             !blocked_ && !readable_ && !eof_ && !end_expected_;
  if (!is_plain_case || now_ns() < stays_until_ns_) return;
  if (secure_ && (secure_->movable == nullptr || !secure_->movable->can_move())) return;
  auto socket = std::make_shared<IoSocket>(fd_, secure_ ? secure_->filter.get() : nullptr,
                                           secure_ ? secure_->end : nullptr);
  socket->owner = this;
  if (!hub_->io_threads()->add(socket)) return;
  hub_->executor->unwatch(fd_, this);
  link_ = std::make_unique<ThreadLink>();
  link_->socket = std::move(socket);
}

void SocketConnection::return_to_loop() {
  if (!is_on_thread()) return;
  const std::shared_ptr<IoSocket> socket = std::exchange(link_->socket, nullptr);
  socket->owner = nullptr;
  hub_->io_threads()->remove(socket);
  hub_->executor->need_turn_end();
  BufferQueue wire, unencrypted;
  Status status = socket->take_back(&link_->input, &wire, &unencrypted);
  wire.take_all(&out_);
  out_ = std::move(wire);
  if (secure_) {
    unencrypted.take_all(&secure_->unsent);
    secure_->unsent = std::move(unencrypted);
  }
  add_queued(out_.bytes() + (secure_ ? secure_->unsent.bytes() : 0) - queued_);
  link_->has_news = false;
  hold_input();
  // Epoll reports the socket's state anew, in the next turn. So it must stay at least until then.
  stays_until_ns_ = now_ns() + (hub_->options.eager_io_threads ? 1 : Hub::kReviewNs);
  if (!hub_->executor->watch(fd_, this) && status.ok())
    status = socket_error("cannot register the socket with epoll", errno);
  if (!status.ok()) return accept_status(status);
  hub_->mark_dirty(this);
  hub_->read_again(this);
}

uint64_t SocketConnection::take_traffic() { return std::exchange(link_->traffic, 0); }

void SocketConnection::on_thread_report() {
  link_->has_news = true;
  if (!reads_again) read();
}

// Input that waits for its turn, or for the session to resume, is memory that the client makes us keep.
void SocketConnection::hold_input() {
  const uint64_t held = link_->has_input() ? link_->input.capacity() : 0;
  const uint64_t more = held - std::exchange(link_->held, held);  // wraps if it is less
  hub_->charged += more;
  hub_->held_input += more;
}

void SocketConnection::drop_link() {
  if (!link_) return;
  link_->input_begin = link_->input.size();
  hold_input();
  link_.reset();
}

void SocketConnection::take_news(const IoSocket::News& news) {
  add_queued(-news.sent);
  reader_.sent += news.sent;
  link_->traffic += news.sent / kBytesPerTraffic;
  if (news.needs_thread) hub_->io_threads()->schedule(link_->socket);
  if (news.has_stopped) return_to_loop();
}

// False: the loop must not read from the socket yet.
bool SocketConnection::read_from_thread(uint64_t* share) {
  constexpr size_t kCapacityToKeep = 4096;
  ThreadLink& link = *link_;
  while (state_ == State::kOpen && !paused_ && (link.has_input() ? *share != 0 : link.has_news)) {
    if (link.has_input()) {
      const uint64_t size = std::min({*share, read_size(), uint64_t{link.input.size() - link.input_begin}});
      const plugin::ByteView bytes(link.input.data() + link.input_begin, size);
      link.input_begin += size;
      link.traffic += 1 + size / kBytesPerTraffic;
      *share -= size;
      count_read(static_cast<uint32_t>(size));
      deliver_plaintext(bytes);
      continue;
    }
    link.has_news = false;
    link.input.clear();
    link.input_begin = 0;
    take_news(link.socket->collect(&link.input));
    if (over_mark_) hub_->mark_dirty(this);
  }
  if (!link.has_input() && link.input.capacity() > kCapacityToKeep) {
    link.input = std::vector<uint8_t>();
    link.input_begin = 0;
  }
  if (paused_ || state_ != State::kOpen) return_to_loop();
  hold_input();
  if (state_ == State::kOpen && link.has_input() && !paused_) hub_->read_again(this);
  if (link.socket || (state_ == State::kOpen && link.has_input())) return false;
  drop_link();
  if (secure_) check_filter_end();
  return true;
}

// A session stops at the send mark, and each trip to the thread costs the loop two wake-ups. So a client that
// is known to read gets several marks' worth at once. Clients that then stall can use up the budget for
// this, which leaves the others with one mark at a time.
void SocketConnection::queue_ahead() {
  constexpr uint64_t kMaxBytes = 1u << 20, kShareOfBudget = 64;
  while (over_mark_ && state_ == State::kOpen && is_on_thread() && reader_.is_proven() &&
         marked_bytes() != 0 && queued_ <= kMaxBytes &&
         hub_->queued_ahead + marked_bytes() <= hub_->options.total_budget / kShareOfBudget) {
    set_queued_ahead(queued_);
    over_mark_ = false;
    accept_status(session_->on_writable());
  }
}

void SocketConnection::set_queued_ahead(uint64_t bytes) {
  const uint64_t more = bytes - std::exchange(queued_ahead_, bytes);  // wraps if it is less
  hub_->queued_ahead += more;
  hub_->queued -= more;
}

void SocketConnection::write_to_thread() {
  BufferQueue& plaintext = secure_ ? secure_->unsent : out_;
  if (plaintext.empty() && !over_mark_) return;
  link_->traffic += plaintext.empty() ? 0 : 1;
  take_news(link_->socket->send(&plaintext, over_mark_ || queued_ > kWorthReporting));
}

}  // namespace quorate::host
