#include "host/serve/peer_dialer.h"

#include "base/limits.h"
#include "libs/settings/config_urls.h"
#include "peer/link.h"

namespace quorate::host {

using plugin::Code;
using plugin::Status;

PeerLimits peer_limits(uint64_t silence_ns, uint64_t election_ns) {
  constexpr uint64_t kMiB = 1u << 20;
  PeerLimits limits;
  plugin::TransportLimits& t = limits.transport;
  // A frame is sent when it is full, and its last message may be as large as the largest request that any
  // member accepts. This member's own --max-request-bytes says nothing about that.
  t.max_receive_message = kRequestCeilingBytes + peer::kFullFrameBytes + 4 * kMiB;
  // One question after a fifth of the time, and the rest for the answer.
  t.keepalive_interval_ns = silence_ns / 5;
  t.keepalive_timeout_ns = silence_ns - t.keepalive_interval_ns;
  t.max_header_bytes = 96u << 10;  // a proxied call may carry all of a client's metadata
  t.keepalive_min_time_ns = 0;     // members may ask as often as they are told to
  limits.budget = peer::Link::kMaxBacklog + 2 * t.max_receive_message + 4 * kMiB;
  limits.dial_timeout_ns = 1'000'000'000 + election_ns;
  return limits;
}

Status PeerDialer::options_for(const std::string& text, plugin::Lane lane, plugin::DialEvents* events,
                               DialOptions* out) const {
  Url url;
  if (Status status = parse_url(text, &url); !status.ok()) return status;
  if (url.is_secure() && channel_ == nullptr)
    return Status(Code::kUnsupported,
                  "dial " + text + ": the URL needs TLS, but the plugin auth-tls is not installed");
  if (net_ == nullptr) return Status(Code::kRetryable, "dial " + text + ": the host stops");
  out->address = url.address();
  out->authority = url.is_unix() ? "localhost" : url.address();
  out->channel = url.is_secure() ? channel_ : nullptr;
  out->server_name = server_name_.empty() ? url.server_name() : server_name_;
  out->source = source_;
  out->transport = transport_;
  out->transport_name = name_;
  out->lane = lane;
  out->events = events;
  out->limits = limits_.transport;
  out->limits.handshake_timeout_ns = limits_.dial_timeout_ns;
  out->budget = limits_.budget;
  return {};
}

void PeerDialer::dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
                      Connected connected, Closed closed) {
  DialOptions options;
  if (Status status = options_for(url, lane, events, &options); !status.ok())
    return executor_->post(
        [connected = std::move(connected), status]() mutable { connected(status, nullptr); });
  // An unanswered connect earns no more time: after a partition, a new attempt is the first to get through.
  const uint64_t timeout_ns = limits_.dial_timeout_ns;
  if (slow_->erase({url, lane}) != 0) options.limits.handshake_timeout_ns = 4 * timeout_ns;
  const auto opened_ns = std::make_shared<uint64_t>(0);
  auto on_connected = [executor = executor_, opened_ns, connected = std::move(connected)](
                          const Status& status, plugin::ClientSession* session) mutable {
    *opened_ns = executor->clock().monotonic_ns();
    connected(status, session);
  };
  auto on_closed = [executor = executor_, slow = slow_, url, lane, timeout_ns, opened_ns,
                    closed = std::move(closed)](const Status& why) mutable {
    // Transports have no common error for it, so a timeout is known by the connection's age.
    const uint64_t age_ns = executor->clock().monotonic_ns() - *opened_ns;
    if (age_ns > timeout_ns / 10 * 9 && age_ns < timeout_ns / 2 * 3) slow->emplace(url, lane);
    if (closed) closed(why);
  };
  net_->dial(options, std::move(on_connected), std::move(on_closed));
}

void PeerDialer::offer(const std::string& url, uint64_t self, Closed over) {
  DialOptions options;
  if (Status status = options_for(url, plugin::Lane::kControl, nullptr, &options); !status.ok())
    return executor_->post([over = std::move(over), status]() mutable { over(status); });
  net_->offer(options, self, std::move(over));
}

bool PeerDialer::is_offered(uint64_t member) { return net_ != nullptr && net_->is_offered(member); }

void PeerDialer::take(uint64_t member, const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
                      Connected connected, Closed closed) {
  DialOptions options;
  if (Status status = options_for(url, lane, events, &options); !status.ok())
    return executor_->post(
        [connected = std::move(connected), status]() mutable { connected(status, nullptr); });
  net_->take(member, options, std::move(connected), std::move(closed));
}

}  // namespace quorate::host
