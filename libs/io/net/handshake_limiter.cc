#include "libs/io/net/handshake_limiter.h"

#include "base/assert.h"

namespace quorate::host {

HandshakeLimiter::Ticket HandshakeLimiter::try_begin(const std::string& remote_address, bool is_peer) {
  const std::string name =
      (is_peer ? "peer " : "client ") + remote_address.substr(0, remote_address.rfind(':'));
  const auto found = hosts_.find(name);
  const uint64_t own = found == hosts_.end() ? 0 : found->second.handshakes;
  if (own >= max_per_host_ || (total_ >= max_total_ && own >= kAlwaysAllowedPerHost)) return nullptr;
  Host& host = *hosts_.try_emplace(name, Count{.limiter = this}).first;
  ++host.second.handshakes;
  ++total_;
  return Ticket(&host);
}

void HandshakeLimiter::Release::operator()(Host* host) const {
  Count& count = host->second;
  HandshakeLimiter& limiter = *count.limiter;
  QUORATE_ASSERT(count.handshakes != 0 && count.handshakes <= limiter.total_, "each ticket is counted");
  --limiter.total_;
  if (--count.handshakes == 0) limiter.hosts_.erase(limiter.hosts_.find(host->first));
}

}  // namespace quorate::host
