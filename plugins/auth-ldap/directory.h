// A login at the directory: find the user's entry, bind as it, and test the mapped groups.
#pragma once

#include <atomic>

#include "connection.h"
#include "server_addresses.h"
#include "tls_context_cache.h"

namespace quorate::ldap {

struct User {
  std::string dn;  // as the directory spells it
  std::set<std::string> roles;
};

class Directory {
 public:
  // `files` and `log` must outlive it.
  Directory(Options options, plugin::Files* files, plugin::Log* log)
      : options_(std::move(options)), files_(files), log_(log) {}

  // Checks the files and filters. Does not connect, so that a member starts while the directory is down.
  plugin::Status load();
  // [thread-safe] Blocks for at most the timeout. The codes are those of auth.h.
  plugin::Status log_in(std::string_view name, std::string_view password, User* user);

 private:
  plugin::Status read_file(const std::string& option, const std::string& path, std::string* text) const;
  plugin::Status read_bind_password(std::string* password) const;
  plugin::Status current_tls_context(TlsContext* out);
  plugin::Status bind_service_account(Connection* connection) const;
  plugin::Status bind_user(Connection* connection, const std::string& dn, std::string_view password) const;
  plugin::Status find_user(Connection* connection, const std::string& base, int scope, std::string_view name,
                           User* user) const;
  plugin::Status authenticate(Connection* connection, std::string_view name, std::string_view password,
                              User* user) const;
  plugin::Status find_roles(Connection* connection, std::string_view name, User* user) const;
  void warn(std::string_view message, std::string_view field, std::string_view value) const;

  const Options options_;
  plugin::Files* const files_;
  plugin::Log* const log_;
  TlsContextCache tls_contexts_;
  std::atomic<size_t> preferred_server_{0};  // the one that responded last
  // No server responds within its share of the timeout, so the first one gets all of it.
  std::atomic<bool> needs_whole_timeout_{false};
  std::vector<ServerAddresses> addresses_{options_.servers.size()};
};

}  // namespace quorate::ldap
