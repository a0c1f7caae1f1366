// The Offload service of auth plugins. A job that a connection's Filter submits runs on the handshake threads
// of the connection's role, and the Filter is resumed afterwards; other jobs have threads of their own. So
// clients cannot delay the handshakes of members, and no handshake delays the disk's lanes.
#pragma once

#include <memory>

#include "libs/io/loop/lanes.h"

namespace quorate::host {

class SocketConnection;

// [loop]
class AuthOffload final : public plugin::Counted<plugin::Offload> {
 public:
  // Plugins are created before the loop. Until start() and after stop(), submit() returns retryable.
  // The handshakes of clients get `threads` threads, and so do the other jobs.
  void start(Executor* executor, uint32_t threads);
  // Finishes the queued jobs and joins the threads. REQUIRES: the executor still exists.
  void stop();

  plugin::Status submit(plugin::Job* job) noexcept override;

  // The connection whose Filter is being called, or null.
  SocketConnection* current = nullptr;

 private:
  std::unique_ptr<WorkerPool> client_handshakes_, peer_handshakes_, others_;
  uint32_t other_jobs_ = 0;
};

// While this lives, the jobs that the offload service is given belong to that connection's filter.
class FilterCall {
 public:
  FilterCall(AuthOffload* offload, SocketConnection* connection) : offload_(offload) {
    if (offload_ != nullptr) offload_->current = connection;
  }
  ~FilterCall() {
    if (offload_ != nullptr) offload_->current = nullptr;
  }
  FilterCall(const FilterCall&) = delete;
  FilterCall& operator=(const FilterCall&) = delete;

 private:
  AuthOffload* const offload_;
};

}  // namespace quorate::host
