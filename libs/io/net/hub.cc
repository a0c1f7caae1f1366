#include "libs/io/net/hub.h"

#include <algorithm>
#include <system_error>

#include "libs/io/net/connection.h"
#include "libs/io/net/io/io_threads.h"
#include "quorate/plugin/prefetch.h"

namespace quorate::host {

namespace {

// For who goes through the list, and is at `i`.
void prefetch_next(const std::vector<SocketConnection*>& list, size_t i, int step) {
  const size_t next = i + step, after = next + step;  // wrap below 0
  if (after < list.size()) plugin::prefetch(list[after], sizeof(SocketConnection));
  if (next < list.size()) list[next]->prefetch_parts();
}

flow::Limits limits_of_peers(const NetOptions& options) {
  flow::Limits limits = options.buffers;
  limits.total_budget = std::max(limits.total_budget, options.min_peer_budget);
  return limits;
}

}  // namespace

Hub::Hub(AsioExecutor* e, plugin::CallHandler* h, const NetOptions& o)
    : executor(e),
      handler(h),
      options(o),
      log(o.log),
      client_buffers(*e, o.buffers),
      peer_buffers(*e, limits_of_peers(o)),
      read_buffer(new uint8_t[kReadBuffer]) {}

Hub::~Hub() = default;

void Hub::start() {
  if (options.io_threads != 0) io_threads_ = std::make_unique<IoThreads>(this);
  executor->add_turn_end(this);
}

void Hub::stop() {
  io_threads_.reset();
  on_turn_end();
  executor->remove_turn_end(this);
  helper_.reset();
}

void Hub::mark_dirty(SocketConnection* c) {
  if (c->is_dirty) return;
  c->is_dirty = true;
  dirty_.push_back(c);
  executor->need_turn_end();
}

void Hub::on_turn_end() noexcept {
  collect_sent();
  while (!sending_.empty() && !helper_->tell_when_done(sending_.back()->job())) collect_sent();
  const size_t awaited = sending_.size();
  // Sessions may wake each other; two that never stop must not keep the turn from ending.
  for (uint32_t rounds = AsioExecutor::flush_rounds(); rounds > 0 && !dirty_.empty(); --rounds) {
    working_.swap(dirty_);
    // Other members first: what they are told sets their disks to work, while clients are answered here.
    std::partition(working_.begin(), working_.end(), [](SocketConnection* c) { return c->to_peer(); });
    end_turn_of_working();
  }
  if (io_threads_) io_threads_->on_turn_end();
  // What the helper was given just now it may send while the next turn reads.
  if (!dirty_.empty() || sending_.size() > awaited) executor->again();
  if (removed_.empty()) return;
  // Those that are still in a list stay until they have had their turn.
  std::vector<SocketConnection*> keep;
  std::vector<SocketConnection*> removed;
  removed.swap(removed_);
  for (SocketConnection* c : removed) {
    if (c->is_dirty || c->reads_again || c->is_sending)
      keep.push_back(c);
    else
      c->release();
  }
  removed_.insert(removed_.end(), keep.begin(), keep.end());
  if (on_removed) on_removed();
}

void Hub::end_turn_of_working() {
  const bool is_shared = is_main && working_.size() >= kWorthSharing && executor->is_busy() && has_helper();
  for (size_t i = 0; i < working_.size(); ++i) {
    SocketConnection* c = working_[i];
    prefetch_next(working_, i, 1);
    c->is_dirty = false;
    if (!is_shared || c->to_peer()) {
      c->end_of_turn();
    } else if (c->end_of_turn_with(helper_.get()) && !std::exchange(c->is_sending, true)) {
      sending_.push_back(c);
    }
  }
  working_.clear();
}

bool Hub::has_helper() {
  if (helper_ || is_alone_) return helper_ != nullptr;
  try {
    helper_ = std::make_unique<SendHelper>([e = executor] { e->post([] {}); });  // its turn has an end, too
  } catch (const std::system_error&) {
    is_alone_ = true;  // no more threads: the loop sends all by itself
  }
  return helper_ != nullptr;
}

// From the end, since the helper comes from the front.
void Hub::collect_sent() {
  if (sending_.empty()) return;
  for (size_t i = sending_.size(); i-- != 0;) {
    prefetch_next(sending_, i, -1);
    sending_[i]->is_sending = !sending_[i]->collect(helper_.get());
  }
  std::erase_if(sending_, [](SocketConnection* c) { return !c->is_sending; });
}

uint64_t Hub::read_share(const SocketConnection* c) {
  if (c->to_peer()) return ReadPace::kMostShare;
  pace.turn(now_ns(), !again_.empty());
  return pace.share(again_.size());
}

void Hub::read_again(SocketConnection* c) {
  if (c->reads_again) return;
  c->reads_again = true;
  if (c->to_peer())
    peers_again_.push_back(c);
  else
    again_.push_back(c);
  post_again();
}

void Hub::post_again() {
  if (std::exchange(again_is_posted_, true)) return;
  executor->post([self = shared_from_this()] { self->run_again(false); });
}

// Members; then clients, those that wait longest first, as many as this turn has time for.
void Hub::run_again(bool all_of_them) {
  if (!all_of_them && AsioExecutor::is_extra_pass()) {
    executor->at(now_ns(), [self = shared_from_this()] { self->run_again(false); });
    return;
  }
  again_is_posted_ = false;
  std::vector<SocketConnection*> peers;
  peers.swap(peers_again_);
  for (SocketConnection* c : peers) {
    c->reads_again = false;
    c->read();
  }
  pace.turn(now_ns(), !again_.empty());
  const size_t waiting = again_.size();
  for (size_t i = 0; i < waiting; ++i) {
    if (!all_of_them && i >= kLeastAgain && pace.is_over()) break;
    SocketConnection* c = again_.front();
    again_.pop_front();
    c->reads_again = false;
    c->read();
  }
  if (!again_.empty()) post_again();
}

void Hub::add(SocketConnection* c) {
  c->retain();
  c->position = all.size();
  all.push_back(c);
}

void Hub::remove(SocketConnection* c) {
  all.back()->position = c->position;
  std::swap(all[c->position], all.back());
  all.pop_back();
  removed_.push_back(c);
  executor->need_turn_end();
}

void Hub::close_all() {
  if (io_threads_) io_threads_->close_all();
  while (!all.empty()) all.back()->finish_now(plugin::Status());
  run_again(true);
}

}  // namespace quorate::host
