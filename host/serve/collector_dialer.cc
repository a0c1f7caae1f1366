#include "host/serve/collector_dialer.h"

#include <utility>

namespace quorate::host {
namespace {

PeerLimits collector_limits() {
  PeerLimits limits{.budget = 8u << 20, .dial_timeout_ns = 5'000'000'000};
  limits.transport.max_receive_message = 64u << 10;
  // Go's servers close a connection that pings while it has no call. An export's timeout finds a dead one.
  limits.transport.keepalive_interval_ns = limits.transport.keepalive_min_time_ns = 0;
  return limits;
}

}  // namespace

// Remembers the connection of its latest session, since a session itself can only be closed gracefully.
class CollectorDialer::AbortableTransport final : public plugin::Counted<plugin::Transport> {
 public:
  explicit AbortableTransport(plugin::Transport* grpc) : grpc_(grpc) {}

  void abort() {
    if (const plugin::Ref<plugin::Connection> connection = std::move(connection_))
      connection->close(plugin::CloseMode::kAbort);
  }

  plugin::Match match(plugin::ByteView, plugin::ByteView) noexcept override { return plugin::Match::kNo; }
  plugin::ByteView alpn() noexcept override { return grpc_->alpn(); }
  plugin::Status serve(plugin::Connection*, plugin::CallHandler*, plugin::Session**) noexcept override {
    return plugin::Status(plugin::Code::kUnsupported);
  }
  plugin::Status dial(plugin::Connection* connection, const plugin::DialInfo& info,
                      plugin::ClientSession** out) noexcept override {
    connection_ = plugin::Ref<plugin::Connection>::share(connection);
    return grpc_->dial(connection, info, out);
  }

 private:
  plugin::Transport* const grpc_;
  plugin::Ref<plugin::Connection> connection_;
};

CollectorDialer::CollectorDialer(Executor* executor, plugin::Transport* grpc)
    : transport_(plugin::make<AbortableTransport>(grpc)),
      dialer_(executor, transport_.get(), collector_limits(), "the gRPC transport") {}

CollectorDialer::~CollectorDialer() = default;

void CollectorDialer::stop() {
  dialer_.use(nullptr);
  transport_->abort();
}

void CollectorDialer::dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
                           Connected connected, Closed closed) {
  transport_->abort();
  dialer_.dial(url, lane, events, std::move(connected), std::move(closed));
}

}  // namespace quorate::host
