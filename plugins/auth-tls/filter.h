// One TLS connection. Handshake steps run as jobs of the host's Offload; records are encrypted and decrypted
// on the loop.
#pragma once

#include "policy.h"
#include "seen_clients.h"

namespace quorate::tls {

struct FilterSetup {
  std::shared_ptr<const CurrentPolicy> policy;
  plugin::Offload* offload = nullptr;  // null: handshakes run in the caller
  plugin::HostNameCheck* names = nullptr;
  plugin::Side side = plugin::Side::kServer;
  std::string remote_address;
  std::string server_name;
  std::string alpn;  // comma-separated
  std::shared_ptr<SeenClients> seen_clients;
};

plugin::Ref<plugin::Filter> make_filter(FilterSetup setup);

}  // namespace quorate::tls
