#include "directory.h"

#include <deque>

#include "common/auth_input.h"
#include "options.h"
#include "quorate/plugin/json_string.h"

namespace quorate::ldap {
namespace {

using plugin::Code;
using plugin::Status;
using std::chrono::steady_clock;

// Servers limit the requests that a connection has outstanding; slapd's lowest default is 100.
constexpr size_t kMaxOutstandingSearches = 32;

// Whether the directory has decided, so that no other server is asked.
bool is_verdict(const Status& status) {
  return status.ok() || status.code() == Code::kInvalid || status.code() == Code::kNotFound;
}

// Whether `result` is a lasting verdict on the entry that a request names, as opposed to a fault of the
// server, after which another server or another attempt may succeed.
bool is_about_entry(int result) {
  switch (result) {
    case LDAP_NO_SUCH_ATTRIBUTE:     // it has no password
    case LDAP_CONSTRAINT_VIOLATION:  // it is locked
    case LDAP_INVALID_SYNTAX:
    case LDAP_NO_SUCH_OBJECT:
    case LDAP_ALIAS_PROBLEM:
    case LDAP_INVALID_DN_SYNTAX:
    case LDAP_ALIAS_DEREF_PROBLEM:
    case LDAP_INAPPROPRIATE_AUTH:
    case LDAP_INVALID_CREDENTIALS:
    case LDAP_INSUFFICIENT_ACCESS:
    case LDAP_UNWILLING_TO_PERFORM:  // it is disabled
    case LDAP_NAMING_VIOLATION:
      return true;
    default:
      return false;
  }
}

// Whether `result` means that another server holds the entry.
bool is_referral(int result) { return result == LDAP_REFERRAL || result == LDAP_LOOP_DETECT; }

std::string with_result(std::string_view message, int result) {
  return std::string(message).append(": ").append(ldap_err2string(result));
}

}  // namespace

Status Directory::read_file(const std::string& option, const std::string& path, std::string* text) const {
  const Status status = common::read_file(*files_, path, 16, text);
  // Neither not_found nor invalid, which would blame the user who logs in.
  return status.ok() ? status : Status(Code::kIo, option + ": " + status.text());
}

Status Directory::read_bind_password(std::string* password) const {
  if (Status s = read_file("bind-password-file", options_.bind_password_file, password); !s.ok()) return s;
  if (password->starts_with("\xef\xbb\xbf")) password->erase(0, 3);
  password->erase(password->find_last_not_of("\r\n") + 1);
  if (password->empty()) return Status(Code::kIo, "bind-password-file is empty");
  if (password->find_first_of(std::string_view("\0\n", 2)) != std::string::npos)
    return Status(Code::kIo, "bind-password-file must hold one line of UTF-8");
  return {};
}

Status Directory::current_tls_context(TlsContext* out) {
  std::vector<std::string> contents(3);
  if (Status s = read_file("ca-file", options_.ca_file, &contents[0]); !s.ok()) return s;
  if (contents[0].find("-----BEGIN CERTIFICATE-----") == std::string::npos)
    return Status(Code::kIo, "ca-file: " + options_.ca_file +
                                 " holds no certificate in PEM form; convert it with `openssl x509`");
  if (!options_.cert_file.empty()) {
    if (Status s = read_file("cert-file", options_.cert_file, &contents[1]); !s.ok()) return s;
    if (Status s = read_file("key-file", options_.key_file, &contents[2]); !s.ok()) return s;
  }
  return tls_contexts_.get(options_, std::move(contents), out);
}

Status Directory::load() {
  const plugin::CaFile system = plugin::readable_system_ca_file();
  if (!system.warning.empty() && options_.ca_file == system.path)
    warn(system.warning, "ca-file", system.path);
  if (Status s = check_filters(options_); !s.ok()) return s;
  TlsContext tls;
  if (Status s = current_tls_context(&tls); !s.ok()) return s;
  std::string password;
  return options_.bind_dn.empty() ? Status() : read_bind_password(&password);
}

Status Directory::bind_service_account(Connection* connection) const {
  if (options_.bind_dn.empty()) return {};
  std::string password;
  if (Status s = read_bind_password(&password); !s.ok()) return s;
  const int result = connection->bind(options_.bind_dn, password);
  return result == LDAP_SUCCESS ? Status() : connection->failure("the bind as bind-dn", result);
}

Status Directory::bind_user(Connection* connection, const std::string& dn, std::string_view password) const {
  const int result = connection->bind(dn, password);
  if (result == LDAP_SUCCESS) return {};
  if (!is_about_entry(result)) return connection->failure("the user's bind", result);
  // The client learns no more than after a wrong password, so only the log shows that an account is locked.
  if (result != LDAP_INVALID_CREDENTIALS && result != LDAP_NO_SUCH_OBJECT && result != LDAP_INVALID_DN_SYNTAX)
    warn(with_result("refused an LDAP login: the directory rejects the account", result), "user", dn);
  return Status(Code::kInvalid, "wrong name or password");
}

Status Directory::find_user(Connection* connection, const std::string& base, int scope, std::string_view name,
                            User* user) const {
  const std::string filter =
      options_.user_filter.empty() ? "(objectClass=*)" : expand(options_.user_filter, name);
  std::vector<std::string> found;
  int id = 0;
  int result = connection->start_search(base, scope, filter, &id);
  if (result == LDAP_SUCCESS) result = connection->finish_search(id, &found);
  // The server's size limit may be 1.
  if (found.size() > 1 || (result == LDAP_SIZELIMIT_EXCEEDED && !found.empty())) {
    warn("refused an LDAP login: user-filter matches several entries", "entry", found.front());
    return Status(Code::kInvalid, "the name is ambiguous");
  }
  if (scope == LDAP_SCOPE_BASE && is_about_entry(result)) {
    warn(with_result("refused an LDAP login: the user's entry may not be read", result), "user", base);
    return Status(Code::kInvalid, "the user's entry may not be read");
  }
  if (result != LDAP_SUCCESS) return connection->failure("the search for the user", result);
  if (found.empty()) return Status(Code::kNotFound, "no such user");
  user->dn = found.front();
  return {};
}

// Leaves the connection bound as the service account if there is one, and otherwise as the user.
Status Directory::authenticate(Connection* connection, std::string_view name, std::string_view password,
                               User* user) const {
  if (options_.user_dn.empty()) {
    Status status = bind_service_account(connection);
    if (status.ok()) status = find_user(connection, options_.user_base, LDAP_SCOPE_SUBTREE, name, user);
    if (status.ok()) status = bind_user(connection, user->dn, password);
    return status.ok() ? bind_service_account(connection) : status;
  }
  const std::string dn = expand(options_.user_dn, name);
  Status status = bind_user(connection, dn, password);
  if (status.ok()) status = bind_service_account(connection);
  return status.ok() ? find_user(connection, dn, LDAP_SCOPE_BASE, name, user) : status;
}

// Asks about each mapped group instead of listing the user's groups. So the server compares the DNs, by its
// own rules, and it does not matter how many other groups the user is in.
Status Directory::find_roles(Connection* connection, std::string_view name, User* user) const {
  const std::string filter = expand(options_.group_filter, name, user->dn);
  std::deque<int> outstanding;
  auto unsent = options_.roles_by_group.begin();
  for (const auto& [group, roles] : options_.roles_by_group) {
    for (; unsent != options_.roles_by_group.end() && outstanding.size() < kMaxOutstandingSearches;
         ++unsent) {
      const int sent =
          connection->start_search(unsent->first, LDAP_SCOPE_BASE, filter, &outstanding.emplace_back());
      if (sent != LDAP_SUCCESS) return connection->failure("the search for a group", sent);
    }
    std::vector<std::string> found;
    const int result = connection->finish_search(outstanding.front(), &found);
    outstanding.pop_front();
    // One odd group must not lock out the members of the others. After a fault of the server the login does
    // fail, or its token would lack a role for as long as it lives.
    if (is_referral(result))
      warn("an LDAP group is a referral, which is not followed", "group", group);
    else if (is_about_entry(result))
      warn(with_result("an LDAP group does not exist or may not be read", result), "group", group);
    else if (result != LDAP_SUCCESS)
      return connection->failure("the search for a group", result);
    else if (!found.empty())
      user->roles.insert(roles.begin(), roles.end());
  }
  if (!user->roles.empty()) return {};
  warn("refused an LDAP login: the user is in no group that is mapped to a role", "user", user->dn);
  return Status(Code::kInvalid, "the user has no role");
}

Status Directory::log_in(std::string_view name, std::string_view password, User* user) {
  const Deadline deadline = steady_clock::now() + std::chrono::milliseconds(options_.timeout_ms);
  TlsContext tls;
  if (Status s = current_tls_context(&tls); !s.ok()) return s;
  const size_t count = options_.servers.size(), first = preferred_server_;
  Status status;
  std::string errors;
  const bool is_undivided = needs_whole_timeout_;
  bool has_timed_out = false;
  for (size_t tried = 0; tried < count; ++tried) {
    const size_t index = (first + tried) % count;
    const Server& server = options_.servers[index];
    const auto now = steady_clock::now();
    if (tried != 0 && now >= deadline) break;
    const Deadline end_of_share = now + (deadline - now) / static_cast<int>(count - tried);
    const Deadline limit = is_undivided ? deadline : end_of_share;
    Connection connection(limit);
    *user = {};
    ServerAddresses::List addresses;
    status = addresses_[index].get(server, limit, &addresses);
    if (status.ok()) status = connection.open(server, addresses.get(), tls);
    if (status.ok()) status = authenticate(&connection, name, password, user);
    if (status.ok()) status = find_roles(&connection, name, user);
    if (is_verdict(status)) {
      preferred_server_ = index;
      // A refusal takes fewer round trips than a login.
      if (status.ok()) needs_whole_timeout_ = steady_clock::now() > end_of_share;
      if (!errors.empty()) warn("switched to another LDAP server", "error", errors);
      return status;
    }
    errors.append(errors.empty() ? "" : "; ").append(server.url).append(": ").append(status.text());
    has_timed_out = has_timed_out || steady_clock::now() >= limit;
  }
  needs_whole_timeout_ = has_timed_out;
  if (is_undivided) preferred_server_ = (first + 1) % count;
  return Status(status.code(), errors);
}

void Directory::warn(std::string_view message, std::string_view field, std::string_view value) const {
  std::string shown;
  for (const char c : value.substr(0, 1024)) {
    const auto byte = static_cast<uint8_t>(c);
    if (byte < ' ' || byte > '~' || c == '"' || c == '\\')
      append_hex_escape(c, &shown);
    else
      shown += c;
  }
  std::string json = "{";
  plugin::append_json_string(field, &json);
  plugin::append_json_string(shown, &json.append(":"));
  json += '}';
  log_->write(plugin::LogLevel::kWarn, {message.data(), message.size()}, {json.data(), json.size()});
}

}  // namespace quorate::ldap
