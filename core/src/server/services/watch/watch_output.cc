#include "server/services/watch/watch_output.h"

#include <algorithm>

#include "base/assert.h"
#include "flow/account.h"
#include "server/services/watch/watch_extras.h"

namespace quorate::server {
namespace {

// A stream that sends no more than this, and has no more than this queued, needs no headroom.
constexpr uint64_t kTinyBytes = 4096;
// Events that have waited still leave so much for other responses.
constexpr uint64_t kSpareBytes = 384u << 10;
// A connection may hold this much even when the budget of all connections is used up.
constexpr uint64_t kSmallHeadroom = 512u << 10;
constexpr uint64_t kLargeHeadroom = 2u << 20;
constexpr uint64_t kMaxHeadroom = 4u << 20;  // fits a connection that has all the watches it may have

// What must be free before events of that size are sent.
uint64_t headroom_for(uint64_t bytes) {
  if (bytes <= watch::kSmallResponseBytes) return kSmallHeadroom;
  return std::clamp(bytes + kSmallHeadroom, kLargeHeadroom, kMaxHeadroom);
}

}  // namespace

WatchOutput::State& WatchOutput::state() { return extras_.get_or_create().output; }

// ---- Memory

bool WatchOutput::has_room(uint64_t bytes) {
  if (call_.ended()) return true;
  if (extras_.exists()) {
    if (extras_->output.waits_for_memory_) return false;
    if (extras_->output.missing_bytes_ != 0) return true;  // begin() has reserved it
  }
  const bool is_tiny = bytes <= kTinyBytes && call_.writer().queued_bytes() <= kTinyBytes;
  const uint64_t headroom = is_tiny ? bytes : headroom_for(bytes);
  if (call_.flow().may_send({std::min(bytes, headroom), headroom}, grant())) return true;
  wait_for_memory(is_tiny ? flow::Demand{bytes, bytes} : demand_for_events(bytes));
  return false;
}

bool WatchOutput::takes_only_pieces(uint64_t bytes) const {
  return !call_.ended() && !call_.flow().would_allow(headroom_for(bytes), grant()) &&
         call_.long_message() != nullptr && call_.flow().would_allow(kSmallHeadroom, grant());
}

bool WatchOutput::may_begin(uint64_t size) {
  if (call_.ended() || call_.long_message() != nullptr) return true;  // each piece asks has_room()
  if (state().waits_for_memory_) return false;
  const flow::Demand demand{size, size <= kTinyBytes ? size : std::min(size + kSpareBytes, kMaxHeadroom)};
  if (call_.flow().may_send(demand, grant())) return true;
  wait_for_memory(demand);
  return false;
}

// Events that can go out in pieces wait only for the memory of the first ones.
flow::Demand WatchOutput::demand_for_events(uint64_t bytes) const {
  const uint64_t headroom = call_.long_message() != nullptr ? kSmallHeadroom : headroom_for(bytes);
  const uint64_t wanted = std::min(call_.flow().bytes_to_wait_for(bytes), headroom);
  return {wanted, std::clamp(wanted + kSpareBytes, headroom, kMaxHeadroom)};
}

void WatchOutput::wait_for_memory(flow::Demand demand) {
  State& output = state();
  QUORATE_ASSERT(!output.waits_for_memory_, "a stream has one wait at a time");
  output.waits_for_memory_ = true;
  // The end of the call cancels the wait, and only that destroys the stream.
  const auto granted = [&output, stream = stream_](flow::Grant grant) {
    output.waits_for_memory_ = false;
    output.grant_ = std::move(grant);
    stream->on_writable();
  };
  call_.flow().wait_to_send(demand, {}, granted, flow::give_up(output.grant_));
}

const flow::Grant& WatchOutput::grant() const {
  static const flow::Grant none;
  if (!extras_.exists()) return none;
  const auto& output = extras_->output;
  return output.grant_;
}

void WatchOutput::use_grant(uint64_t bytes) {
  if (extras_.exists() && extras_->output.grant_) extras_->output.grant_.use(bytes);
}

void WatchOutput::release_grant() {
  if (extras_.exists()) extras_->output.grant_ = {};
}

void WatchOutput::release_memory() {
  release_grant();
  if (extras_.exists()) extras_->output.whole_memory_ = {};
}

// ---- Responses

void WatchOutput::send(plugin::View<plugin::Buffer> message) {
  if (call_.ended()) return;
  uint64_t size = 0;
  for (const plugin::Buffer& piece : message) size += piece.size();
  call_.count_sent(size);
  use_grant(size);
  call_.writer().write(message);
}

void WatchOutput::begin(uint64_t size, flow::Account* account) {
  if (plugin::LongMessage* message = call_.long_message()) {
    call_.count_sent(size);
    return message->begin(size);
  }
  release_grant();
  State& output = state();
  output.whole_ = wire::Writer(size);
  output.missing_bytes_ = size;
  output.whole_memory_ = flow::Reservation(account);
  output.whole_memory_.grow(size);
}

void WatchOutput::piece(const plugin::Buffer& bytes) {
  if (call_.ended()) return;
  use_grant(bytes.size());
  if (plugin::LongMessage* message = call_.long_message()) return message->piece({&bytes, 1});
  State& output = state();
  output.whole_.append({bytes.chars(), bytes.size()});
  output.missing_bytes_ -= bytes.size();
  if (output.missing_bytes_ != 0) return;
  output.whole_memory_ = {};
  call_.send(output.whole_.take());
}

}  // namespace quorate::server
