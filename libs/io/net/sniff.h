// Recognizes the protocol of a new connection by its first bytes. The functions are pure. Internal to net.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "quorate/plugin/transport.h"

namespace quorate::host {

// A protocol that is still undecided after this many bytes is unknown.
inline constexpr uint64_t kMaxSniffedBytes = 4096;

// What the connection may turn out to be.
struct SniffOptions {
  std::span<plugin::Transport* const> transports;  // are asked in this order
  plugin::ByteView alpn;
  bool allows_tls = false;
  bool allows_offer = false;
};

struct Sniffed {
  enum class Kind : uint8_t { kTransport, kOffer, kTls, kNeedMore, kUnknown };
  Kind kind = Kind::kUnknown;
  plugin::Transport* transport = nullptr;  // of kTransport
  uint64_t member = 0;                     // of kOffer
};

// `first` is all that the connection has delivered so far, and must not be empty.
Sniffed sniff(plugin::ByteView first, const SniffOptions& options);

// What a member sends on a connection that it offers to another for calls in the opposite direction.
std::string offer_preface(uint64_t member);

// These explain why a connection was refused.
bool looks_like_tls(plugin::ByteView first);
bool looks_like_http1(plugin::ByteView first);
// Returns the name of the shipped transport that would accept the connection, or null.
const char* transport_needed_for(plugin::ByteView first);

}  // namespace quorate::host
