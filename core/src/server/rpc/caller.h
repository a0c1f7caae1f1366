// Who made a call. Every call carries one; an internal or proxied call carries that of the client it works
// for. There is no default, so a call without a caller does not compile.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"

namespace quorate::auth {
struct Identity;
}

namespace quorate::server {

// What a client presented. Either may be empty.
struct Credentials {
  std::string token;             // not verified yet
  std::string certificate_name;  // verified by the connection's auth plugin
};

// Where a client is, for a call that has no connection of its own or outlives it.
struct Source {
  std::string remote;
  MemberId via;  // the member that the client called; 0: this one
};

struct Caller {
  enum class Origin : uint8_t {
    kClient,    // a client listener
    kPeer,      // a peer listener
    kInternal,  // made by this node for a client's call (Lock, Election)
    kProxied,   // passed on by another member for its client
    kChecked,   // served by another member, which asks this one only whether it is allowed
  };
  explicit constexpr Caller(Origin from) : origin(from) {}

  Origin origin;
  std::shared_ptr<const Credentials> credentials;  // null: none
  // Set by the Authorizer once it is established. It stays when a stream's token ends, for its open watches.
  std::shared_ptr<const auth::Identity> identity;
  std::shared_ptr<const Source> source;  // null: the call's connection

  bool is_forwarded() const { return origin == Origin::kProxied || origin == Origin::kChecked; }

  Caller internal() const {
    Caller caller = *this;
    caller.origin = Origin::kInternal;
    return caller;
  }
};

// A caller between members, as fields 3 to 8 of a message (docs/formats.md). Never empty.
std::string encode_caller(const Caller& caller, std::string_view remote);
// Other fields are ignored. None: malformed.
std::optional<Caller> decode_caller(std::string_view bytes, Caller::Origin origin, MemberId from);

}  // namespace quorate::server
