// Auth plugins: a channel that secures a connection's bytes, and the interfaces for identity, passwords,
// tokens and authorisation.
#pragma once

#include "quorate/plugin/transport.h"

namespace quorate::plugin {

enum class Side : uint32_t { kServer = 1, kClient = 2 };

// Where a filter puts what it made. Lives for the call.
class FilterSink {
 public:
  virtual void to_wire(View<Buffer> bytes) noexcept = 0;  // for the socket
  virtual void plaintext(ByteView bytes) noexcept = 0;    // for the transport
  // The handshake is over: the negotiated ALPN and the peer's verified name (both may be empty).
  virtual void secured(ByteView alpn, ByteView principal) noexcept = 0;

 protected:
  ~FilterSink() = default;
};

// One connection's security, sans-I/O. [loop]. A Status that is not ok aborts the connection: an error is
// never an answer "plaintext". It delivers only what the other end of this connection has sent, once and in
// order, and nothing before secured(). The plaintext cannot be read on the wire.
class Filter : public Object {
 public:
  virtual Status from_wire(ByteView bytes, FilterSink* sink) noexcept = 0;
  virtual Status to_wire(View<Buffer> plaintext, FilterSink* sink) noexcept = 0;
  // A job given to the host's Offload (signing, say) is done: go on.
  virtual Status resume(FilterSink* sink) noexcept = 0;
  virtual Status close(FilterSink* sink) noexcept = 0;

 protected:
  ~Filter() = default;
};

class Channel : public Object {
 public:
  static constexpr const char* kId = "quorate.auth.channel/draft";
  // *out stays null when the channel is, by explicit configuration, plaintext.
  virtual Status secure(const ConnectionInfo& info, Side side, ByteView server_name, ByteView alpn,
                        Filter** out) noexcept = 0;

 protected:
  ~Channel() = default;
};

// ---- Who a client is, and what it may do
//
// The root object of an auth plugin answers query() for any of the interfaces below. They are not objects of
// their own, and live as long as the root. The host asks the plugins in the order of the [[auth]] list, and
// only while authentication is enabled. The code of an error says what happens next:
//   not_found  not this plugin's user or token: the next plugin is asked
//   invalid    the credentials are wrong: the client is refused
//   others     it cannot be decided now: the client is refused, and may try again
// An error's text may be logged and sent to the client, so it must hold no password, token or key. Neither
// must the plugin's own log lines.
//
// Names, passwords, tokens and keys are any bytes, NUL included, and are compared as a whole. An answer
// depends only on its own request, whatever was asked before or is asked beside it. A plugin that cannot
// reach its backend accepts nothing that it would otherwise refuse.

inline constexpr uint64_t kMaxNameBytes = 1024;  // of a principal or a group
inline constexpr uint64_t kMaxGroups = 256;
inline constexpr uint64_t kMaxTokenBytes = 15u << 10;  // a token has to fit into a call's headers

// Borrowed for the call, with all that it refers to. The host refuses a principal that exceeds a limit, or
// whose name or one of whose groups is empty.
struct PrincipalInfo {
  uint64_t struct_size = sizeof(PrincipalInfo);
  ByteView name;
  // 1: only the plugin knows this user, who has the roles that `groups` names. 0: `name` is a user of the
  // cluster, with that user's roles, and `groups` is empty.
  uint64_t external = 1;
  View<ByteView> groups;
  // Of a token: the cluster's auth revision when it was issued. The token is refused after any later change
  // of users or roles. 0: not checked.
  uint64_t auth_revision = 0;
  // Of a token: until this time, in seconds since 1970, the host accepts it without asking again. It refuses
  // a token whose time has passed. 0: ask for every call.
  uint64_t expires_unix_s = 0;
};

// Offered by a plugin that reads files, which create() must not do.
class AuthSetup {
 public:
  static constexpr const char* kId = "quorate.auth.setup/1";
  // Called once, before any other method, also by --check-config. May block. An error ends the start.
  virtual Status load() noexcept = 0;

 protected:
  ~AuthSetup() = default;
};

class PrincipalSink {
 public:
  virtual void principal(const PrincipalInfo& info) noexcept = 0;

 protected:
  ~PrincipalSink() = default;
};

// Names the client of a call that has no token, from its certificate's name or a unix socket's uid, say.
class Identity {
 public:
  static constexpr const char* kId = "quorate.auth.identity/1";
  // [loop, no-block] Gives `sink` the principal and returns ok. If no plugin finds one, the user is the
  // certificate's name.
  virtual Status identify(const ConnectionInfo& connection, PrincipalSink* sink) noexcept = 0;

 protected:
  ~Identity() = default;
};

// Takes the answer of a verifier. A plugin that answers after its method has returned retains it until then.
// The first answer counts. The request fails after 5 s without one, or when the last reference is released.
class Completion : public Object {
 public:
  virtual void accept(const PrincipalInfo& info) noexcept = 0;  // [thread-safe, no-block]
  virtual void reject(const Status& why) noexcept = 0;          // [thread-safe, no-block]

 protected:
  ~Completion() = default;
};

// Checks a login whose name is no user of the cluster.
class PasswordVerifier {
 public:
  static constexpr const char* kId = "quorate.auth.password_verifier/1";
  // [thread-safe] Runs on one of four worker threads, and may block. `password` is never empty. The principal
  // must be external.
  virtual void verify_password(ByteView name, ByteView password, Completion* completion) noexcept = 0;

 protected:
  ~PasswordVerifier() = default;
};

// Checks a token that is not one of the cluster's simple tokens.
class TokenVerifier {
 public:
  static constexpr const char* kId = "quorate.auth.token_verifier/1";
  // [thread-safe] Runs on one of four worker threads, and may block.
  virtual void verify_token(ByteView token, Completion* completion) noexcept = 0;

 protected:
  ~TokenVerifier() = default;
};

// Takes the answer of an issuer, under the rules of Completion.
class TokenCompletion : public Object {
 public:
  virtual void issue(ByteView token) noexcept = 0;      // [thread-safe, no-block] printable ASCII, no spaces
  virtual void reject(const Status& why) noexcept = 0;  // [thread-safe, no-block]

 protected:
  ~TokenCompletion() = default;
};

// Makes the token after a successful login, in place of a simple token.
class TokenIssuer {
 public:
  static constexpr const char* kId = "quorate.auth.token_issuer/1";
  // [thread-safe] Runs on one of four worker threads, and may block. A TokenVerifier on every member must
  // turn the token into the same principal, whatever bytes its name and groups have.
  virtual void issue_token(const PrincipalInfo& principal, TokenCompletion* completion) noexcept = 0;

 protected:
  ~TokenIssuer() = default;
};

// Binds a token to the password of its login. An auth revision alone does not, because a restore from a
// backup makes revisions repeat. A TokenCompletion and a Completion may answer query() for it; it lives as
// long as they do.
class PasswordBinding {
 public:
  static constexpr const char* kId = "quorate.auth.password_binding/1";
  // [thread-safe, no-block] For an issuer, to put into the token: a number below 2^48 that is no secret. 0:
  // none.
  virtual uint64_t password_id() noexcept = 0;
  // [thread-safe, no-block] For a verifier, before accept(): the token's number.
  virtual void set_password_id(uint64_t id) noexcept = 0;

 protected:
  ~PasswordBinding() = default;
};

// The keys [key, range_end). An empty range_end means the one key, and "\0" all keys from `key` on.
struct KeyUse {
  ByteView key;
  ByteView range_end;
  uint64_t write = 0;  // 0: the request reads them
};

// Can deny a request that the roles allow, and cannot allow one that they deny.
class Authorizer {
 public:
  static constexpr const char* kId = "quorate.auth.authorizer/1";
  // [loop, no-block] Asked on the member that receives the request, on the leader, or on both. Every
  // authorizer is asked, and any error denies, not_found included. `method` is "/package.Service/Method".
  // `keys` includes those of the leases that the request names. What denies a key must also deny a range that
  // contains it, and a request that has it among any number of others. `retryable` means that it cannot
  // decide yet, and gives the client Unavailable.
  virtual Status authorize(const PrincipalInfo& principal, ByteView method, View<KeyUse> keys) noexcept = 0;

 protected:
  ~Authorizer() = default;
};

}  // namespace quorate::plugin
