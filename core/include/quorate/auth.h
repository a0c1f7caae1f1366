// What core's users and roles need from the host: password hashing, the auth plugins, and the audit log. Core
// itself knows no cryptographic library and no plugin.
//
// Every method is [loop] and [no-block]. A `done` callback runs exactly once, on the loop, and never before
// the method has returned; at shutdown it may be dropped instead. Arguments are borrowed for the call.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/base/function.h"
#include "quorate/plugin/transport.h"

namespace quorate {

// The base64 of "*", a hash that no password has. A UserAdd with it as `hashedPassword` stores it, and its
// `password` is ignored. etcd hashes that password instead, so a client sends a random one.
inline constexpr std::string_view kLockedPasswordHash = "Kg==";

// Who a client is, as a plugin has established it.
struct Principal {
  std::string name;
  // False: `name` is a user of the cluster, and has that user's roles. True: the user is known only to the
  // plugin, and has exactly the roles that `groups` names.
  bool external = false;
  std::vector<std::string> groups;
  // Of a token: the auth revision at which it was issued. It is refused at any other. 0: not checked.
  uint64_t auth_revision = 0;
  // Of a cluster user's token: identifies the password of the login. It is refused once the user has another,
  // or is deleted. 0: not checked.
  uint64_t password_id = 0;
  // Of a token: its open streams end once it is refused. It is verified again at that time; 0: soon.
  bool needs_recheck = false;
  uint64_t expires_unix_s = 0;
  // As needs_recheck, but only for watches and observers of an election.
  bool expires_watches = false;
};

// The keys [key, range_end) that a request reads or writes, with etcd's conventions for range_end.
struct KeyAccess {
  std::string_view key;
  std::string_view range_end;
  bool write = false;
  bool deletes = false;  // for the audit log
};

// What an authorizer may learn of a caller beside its principal. Borrowed for the call.
struct CallerDetails {
  std::span<const std::string> roles;
  std::string_view address;  // of the client, also if another member has proxied its call
};

// The defaults are those of a host without auth plugins and without an audit log.
class AuthBackend {
 public:
  virtual ~AuthBackend() = default;

  // The error texts of all callbacks may be logged and sent to clients, so they hold no secret. They name the
  // plugin that failed. Codes:
  //   invalid    the credentials are wrong, or the input is unacceptable
  //   not_found  no plugin knows this user or this kind of token
  //   others     it could not be decided (a time-out, a directory that is down); the call is refused
  using TextDone = UniqueFunction<void(const plugin::Status&, std::string)>;
  using PrincipalDone = UniqueFunction<void(const plugin::Status&, Principal)>;

  // ---- bcrypt, on worker threads. Core has at most a few of these under way.
  virtual void hash_password(std::string_view password, TextDone done) = 0;
  // An empty or malformed `hash` matches nothing, and takes as long as any other.
  virtual void check_password(std::string_view password, std::string_view hash,
                              UniqueFunction<void(const plugin::Status&)> done) = 0;

  // ---- Plugins. A method that has a predicate before it is called only if that is true.
  // Names the client of a connection that brings no token. not_found: the certificate's name is used, if any.
  virtual plugin::Status identify(const plugin::ConnectionInfo& /*connection*/, Principal* /*out*/) {
    return plugin::Status(plugin::Code::kNotFound);
  }
  // The same, for a backend that needs more of the connection. Core calls this one.
  virtual plugin::Status identify_client(plugin::Connection& connection, Principal* out) {
    return identify(connection.info(), out);
  }
  // For logins with a name that is no user of the cluster. The principal is always treated as external.
  virtual bool verifies_passwords() const { return false; }
  virtual void verify_password(std::string_view /*name*/, std::string_view /*password*/,
                               PrincipalDone /*done*/) {}
  // For tokens that are not core's own. Called for each request that brings one, so it should cache.
  virtual bool verifies_tokens() const { return false; }
  virtual void verify_token(std::string_view /*token*/, PrincipalDone /*done*/) {}
  // Makes the token after a successful login, in place of a simple token.
  virtual bool issues_tokens() const { return false; }
  virtual void issue_token(const Principal& /*principal*/, TextDone /*done*/) {}
  // Asked about each request that core would allow, while authentication is enabled. Any error denies it.
  virtual bool authorizes() const { return false; }
  virtual plugin::Status authorize(const Principal& /*principal*/, const CallerDetails& /*caller*/,
                                   std::string_view /*method_path*/, std::span<const KeyAccess> /*keys*/) {
    return {};
  }
  // Changes when open streams are to be authorized again.
  virtual uint64_t policy_version() { return 0; }

  // ---- The audit log
  virtual bool audits() const { return false; }
  // If it audits: whether allowed reads get a record, and whether a write gets a second one with its result.
  virtual bool audits_reads() const { return true; }
  virtual bool audits_results() const { return false; }
  // `record` is one JSON object. The host adds the time, and writes it as a line.
  virtual void audit(std::string_view /*record*/) {}
};

}  // namespace quorate
