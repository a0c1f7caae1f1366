#include "libs/io/net/auth_offload.h"

#include "libs/io/net/connection.h"

namespace quorate::host {

using plugin::Ref;
using plugin::Status;

void AuthOffload::start(Executor* executor, uint32_t threads) {
  constexpr uint32_t kPeerThreads = 16;  // a peer's handshake may wait for DNS
  client_handshakes_ = std::make_unique<WorkerPool>(executor, "tls-client", threads);
  peer_handshakes_ = std::make_unique<WorkerPool>(executor, "tls-peer", kPeerThreads);
  others_ = std::make_unique<WorkerPool>(executor, "auth", threads);
}

void AuthOffload::stop() {
  client_handshakes_.reset();
  peer_handshakes_.reset();
  others_.reset();
}

Status AuthOffload::submit(plugin::Job* job) noexcept {
  constexpr uint32_t kMaxOtherJobs = 4096;  // handshakes are bounded by their connections
  if (!others_) return Status(plugin::Code::kRetryable, "the server is starting or shutting down");
  const auto kept = Ref<plugin::Job>::share(job);
  if (current != nullptr) {
    current->on_filter_job_begun();
    WorkerPool& pool = current->to_peer() ? *peer_handshakes_ : *client_handshakes_;
    pool.submit([kept] { kept->run(); },
                [kept, connection = Ref<SocketConnection>::share(current)] {
                  kept->done();
                  connection->on_filter_job_done();
                });
    return {};
  }
  if (other_jobs_ >= kMaxOtherJobs)
    return Status(plugin::Code::kRetryable, "too many jobs are waiting for a worker thread");
  ++other_jobs_;
  others_->submit([kept] { kept->run(); },
                  [kept, self = Ref<AuthOffload>::share(this)] {
                    --self->other_jobs_;
                    kept->done();
                  });
  return {};
}

}  // namespace quorate::host
