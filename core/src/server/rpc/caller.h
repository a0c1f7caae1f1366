// Who made a call. Every call carries one; an internal or proxied call carries that of the client it works
// for.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

namespace quorate::auth {
struct Identity;
}

namespace quorate::server {

// What a client presented. Either may be empty.
struct Credentials {
  std::string token;             // not verified yet
  std::string certificate_name;  // verified by the connection's auth plugin
};

struct Caller {
  enum class Origin : uint8_t {
    kClient,    // a client listener
    kPeer,      // a peer listener
    kInternal,  // made by this node for a client's call (Lock, Election)
    kProxied,   // passed on by another member for its client
  };
  Origin origin = Origin::kClient;
  std::shared_ptr<const Credentials> credentials;  // null: none
  // Set by the Authorizer once it is established, and valid for the rest of the call.
  std::shared_ptr<const auth::Identity> identity;

  Caller internal() const {
    Caller caller = *this;
    caller.origin = Origin::kInternal;
    return caller;
  }
};

}  // namespace quorate::server
