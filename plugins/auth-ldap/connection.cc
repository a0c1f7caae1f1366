#include "connection.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <openldap.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <memory>
#include <system_error>

// Releases the reference that LDAP_OPT_X_TLS_CTX returns. libldap exports it, but installs no header for it.
extern "C" void ldap_pvt_tls_ctx_free(void* context);

namespace quorate::ldap {
namespace {

using plugin::Code;
using plugin::Status;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

// Searches ask for no attributes, so an honest server sends far less.
constexpr ber_len_t kMaxReceivedBytes = 4u << 20;

int ms_until(Deadline deadline) {
  const auto left = std::chrono::ceil<milliseconds>(deadline - steady_clock::now());
  return static_cast<int>(std::max(left, milliseconds(0)).count());
}

// A handle without a connection.
struct Unbind {
  void operator()(LDAP* handle) const { ldap_unbind_ext(handle, nullptr, nullptr); }
};
using Handle = std::unique_ptr<LDAP, Unbind>;

Status make_handle(const Options& options, Handle* out) {
  LDAP* handle = nullptr;
  if (const int result = ldap_initialize(&handle, options.servers.front().url.c_str());
      result != LDAP_SUCCESS)
    return Status(Code::kInternal, std::string("cannot initialise libldap: ") + ldap_err2string(result));
  out->reset(handle);
  return {};
}

bool set(LDAP* handle, int option, const void* value) {
  return ldap_set_option(handle, option, value) == LDAP_OPT_SUCCESS;
}
bool set_number(LDAP* handle, int option, int value) { return set(handle, option, &value); }
bool set_path(LDAP* handle, int option, const std::string& path) {
  return path.empty() || set(handle, option, path.c_str());
}

// Sets all that security depends on, since libldap takes defaults from ldap.conf, .ldaprc and the
// environment. It reads some of these when it makes a TLS context, and others from each connection's handle.
Status configure(LDAP* handle) {
  const bool ok = set_number(handle, LDAP_OPT_PROTOCOL_VERSION, LDAP_VERSION3) &&
                  set(handle, LDAP_OPT_REFERRALS, LDAP_OPT_OFF) &&
                  set(handle, LDAP_OPT_RESTART, LDAP_OPT_ON) &&
                  set_number(handle, LDAP_OPT_DEREF, LDAP_DEREF_NEVER) &&
                  set_number(handle, LDAP_OPT_X_TLS_REQUIRE_CERT, LDAP_OPT_X_TLS_DEMAND) &&
                  set_number(handle, LDAP_OPT_X_TLS_REQUIRE_SAN, LDAP_OPT_X_TLS_TRY) &&
                  set_number(handle, LDAP_OPT_X_TLS_PROTOCOL_MIN, LDAP_OPT_X_TLS_PROTOCOL_TLS1_2);
  return ok ? Status() : Status(Code::kUnsupported, "libldap refuses a TLS setting; it must be 2.5 or later");
}

// With GnuTLS, libldap ignores the minimum version, and leaks memory if a priority string sets it.
bool has_tls_1_2_or_later(LDAP* handle) {
  char* text = nullptr;
  ldap_get_option(handle, LDAP_OPT_X_TLS_VERSION, static_cast<void*>(&text));
  std::string version = text == nullptr ? "" : text;
  ldap_memfree(text);
  std::erase(version, 'v');  // OpenSSL writes TLSv1.2
  return version.starts_with("TLS1.") && version >= "TLS1.2";
}

Status check_filter(LDAP* handle, const std::string& option, const std::string& pattern) {
  if (pattern.empty()) return {};
  std::string filter = expand(pattern, "x", "x");
  berval encoded{};
  const int result = ldap_create_assertion_control_value(handle, filter.data(), &encoded);
  ber_memfree(encoded.bv_val);
  if (result == LDAP_SUCCESS) return {};
  return Status(Code::kInvalid, "option " + option + ": '" + pattern + "' is not an LDAP filter");
}

}  // namespace

Status check_filters(const Options& options) {
  Handle handle;
  Status status = make_handle(options, &handle);
  if (status.ok()) status = check_filter(handle.get(), "user-filter", options.user_filter);
  if (status.ok()) status = check_filter(handle.get(), "group-filter", options.group_filter);
  return status;
}

Status make_tls_context(const Options& options, TlsContext* out) {
  Handle owner;
  if (Status s = make_handle(options, &owner); !s.ok()) return s;
  LDAP* const handle = owner.get();
  if (Status s = configure(handle); !s.ok()) return s;
  void* context = nullptr;
  if (set_path(handle, LDAP_OPT_X_TLS_CACERTFILE, options.ca_file) &&
      set_path(handle, LDAP_OPT_X_TLS_CERTFILE, options.cert_file) &&
      set_path(handle, LDAP_OPT_X_TLS_KEYFILE, options.key_file) &&
      set_number(handle, LDAP_OPT_X_TLS_NEWCTX, 0))
    ldap_get_option(handle, LDAP_OPT_X_TLS_CTX, static_cast<void*>(&context));
  if (context == nullptr)
    return Status(Code::kIo,
                  options.cert_file.empty()
                      ? "cannot load ca-file; it must hold certificates in PEM form"
                      : "cannot load ca-file, cert-file and key-file; they must be in PEM form, and "
                        "the key must be unencrypted and belong to the certificate");
  *out = TlsContext(context, ldap_pvt_tls_ctx_free);
  return {};
}

Connection::~Connection() {
  if (handle_ != nullptr)
    ldap_unbind_ext(handle_, nullptr, nullptr);
  else if (fd_ >= 0)
    close(fd_);
}

// ---- The socket

bool Connection::wait_for(short events) const {
  pollfd entry{fd_, events, 0};
  while (const int left = ms_until(deadline_)) {
    const int ready = poll(&entry, 1, left);
    if (ready > 0) return true;
    if (ready < 0 && errno != EINTR) return false;
  }
  errno = ETIMEDOUT;
  return false;
}

ber_slen_t Connection::receive(void* into, ber_len_t size) {
  if (received_bytes_ > kMaxReceivedBytes) {
    errno = EMSGSIZE;
    return -1;
  }
  while (wait_for(POLLIN)) {
    const ssize_t count = recv(fd_, into, size, MSG_DONTWAIT);
    if (count > 0) received_bytes_ += static_cast<uint64_t>(count);
    if (count >= 0 || errno != EAGAIN) return count;
  }
  return -1;
}

ber_slen_t Connection::send(const void* bytes, ber_len_t size) const {
  while (wait_for(POLLOUT)) {
    const ssize_t count = ::send(fd_, bytes, size, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (count >= 0 || errno != EAGAIN) return count;
  }
  return -1;
}

Sockbuf_IO* Connection::deadline_layer() {
  static Sockbuf_IO layer = {
      .sbi_setup =
          [](Sockbuf_IO_Desc* self, void* connection) {
            self->sbiod_pvt = connection;
            return 0;
          },
      .sbi_remove = nullptr,
      .sbi_ctrl = [](Sockbuf_IO_Desc* self, int option,
                     void* value) { return LBER_SBIOD_CTRL_NEXT(self, option, value); },
      .sbi_read =
          [](Sockbuf_IO_Desc* self, void* into, ber_len_t size) {
            return static_cast<Connection*>(self->sbiod_pvt)->receive(into, size);
          },
      .sbi_write =
          [](Sockbuf_IO_Desc* self, void* bytes, ber_len_t size) {
            return static_cast<Connection*>(self->sbiod_pvt)->send(bytes, size);
          },
      .sbi_close = nullptr};
  return &layer;
}

Status Connection::connect(const addrinfo* list) {
  int error = 0;
  for (const addrinfo* address = list; address != nullptr; address = address->ai_next) {
    fd_ = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    error = fd_ >= 0 && ::connect(fd_, address->ai_addr, address->ai_addrlen) == 0 ? 0 : errno;
    if (error == EINPROGRESS) {
      // An address that drops packets leaves half of the time to those after it.
      const int limit_ms = ms_until(deadline_) / (address->ai_next == nullptr ? 1 : 2);
      pollfd entry{fd_, POLLOUT, 0};
      socklen_t size = sizeof error;
      if (poll(&entry, 1, limit_ms) <= 0 || getsockopt(fd_, SOL_SOCKET, SO_ERROR, &error, &size) != 0)
        error = ETIMEDOUT;
    }
    if (error == 0) {
      const int on = 1;
      setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      return {};
    }
    if (fd_ >= 0) close(std::exchange(fd_, -1));
  }
  return Status(Code::kIo, "cannot connect: " + std::generic_category().message(error));
}

// ---- LDAP

// Between messages libldap waits on the socket itself, above the deadline layer.
void Connection::limit_next_wait() {
  const int left = std::max(ms_until(deadline_), 1) + 1;  // libldap rounds down
  const timeval limit{left / 1000, left % 1000 * 1000};
  ldap_set_option(handle_, LDAP_OPT_TIMEOUT, &limit);
}

Status Connection::open(const Server& server, const addrinfo* addresses, const TlsContext& tls) {
  if (Status s = connect(addresses); !s.ok()) return s;
  if (const int result = ldap_init_fd(fd_, LDAP_PROTO_TCP, server.url.c_str(), &handle_);
      result != LDAP_SUCCESS)
    return failure("initialising libldap", result);
  Sockbuf* socket = nullptr;
  ber_len_t max_message_bytes = kMaxReceivedBytes;
  if (ldap_get_option(handle_, LDAP_OPT_SOCKBUF, static_cast<void*>(&socket)) != LDAP_OPT_SUCCESS ||
      ber_sockbuf_add_io(socket, deadline_layer(), LBER_SBIOD_LEVEL_PROVIDER + 1, this) != 0)
    return failure("initialising libldap", LDAP_NO_MEMORY);
  ber_sockbuf_ctrl(socket, LBER_SB_OPT_SET_MAX_INCOMING, &max_message_bytes);
  if (Status s = configure(handle_); !s.ok()) return s;
  if (!set(handle_, LDAP_OPT_X_TLS_CTX, tls.get())) return failure("initialising libldap", LDAP_LOCAL_ERROR);
  if (server.uses_start_tls) {
    limit_next_wait();
    const int result =
        ldap_extended_operation_s(handle_, LDAP_EXOP_START_TLS, nullptr, nullptr, nullptr, nullptr, nullptr);
    if (result != LDAP_SUCCESS) return failure("StartTLS", result);
  }
  if (ldap_install_tls(handle_) == LDAP_SUCCESS && has_tls_1_2_or_later(handle_)) return {};
  if (ms_until(deadline_) == 0) return failure("the TLS handshake", LDAP_TIMEOUT);
  // libldap does not tell these causes apart.
  return Status(Code::kIo,
                "the TLS handshake failed; the server needs TLS 1.2 or later, and an unexpired certificate "
                "for the URL's host from a CA in ca-file");
}

int Connection::bind(const std::string& dn, std::string_view password) {
  // A server may take an empty password for an anonymous bind, and report success (RFC 4513, 5.1.2).
  if (password.empty()) return LDAP_INVALID_CREDENTIALS;
  berval credentials{password.size(), const_cast<char*>(password.data())};
  limit_next_wait();
  return ldap_sasl_bind_s(handle_, dn.c_str(), LDAP_SASL_SIMPLE, &credentials, nullptr, nullptr, nullptr);
}

int Connection::start_search(const std::string& base, int scope, const std::string& filter, int* id) {
  char none[] = LDAP_NO_ATTRS;
  char* attributes[] = {none, nullptr};
  return ldap_search_ext(handle_, base.c_str(), scope, filter.c_str(), attributes, 0, nullptr, nullptr,
                         nullptr, 2, id);
}

int Connection::finish_search(int id, std::vector<std::string>* found) {
  LDAPMessage* messages = nullptr;
  limit_next_wait();
  const int type = ldap_result(handle_, id, LDAP_MSG_ALL, nullptr, &messages);
  const std::unique_ptr<LDAPMessage, decltype(&ldap_msgfree)> owner(messages, ldap_msgfree);
  if (type <= 0) return type == 0 ? LDAP_TIMEOUT : LDAP_SERVER_DOWN;
  for (LDAPMessage* entry = ldap_first_entry(handle_, messages); entry != nullptr;
       entry = ldap_next_entry(handle_, entry)) {
    const std::unique_ptr<char, decltype(&ldap_memfree)> dn(ldap_get_dn(handle_, entry), ldap_memfree);
    if (dn == nullptr || *dn == 0) return LDAP_DECODING_ERROR;
    found->emplace_back(dn.get());
  }
  int result = LDAP_OTHER;
  const int parsed = ldap_parse_result(handle_, messages, &result, nullptr, nullptr, nullptr, nullptr, 0);
  return parsed == LDAP_SUCCESS ? result : parsed;
}

// The server's own text is left out: it may quote the name, and this one reaches clients and the log.
Status Connection::failure(const std::string& step, int result) const {
  if (result == LDAP_TIMEOUT || (result < 0 && ms_until(deadline_) == 0))
    return Status(Code::kRetryable, step + " timed out");
  if (result == LDAP_REFERRAL)
    return Status(Code::kIo, step +
                                 " returned a referral, which is not followed; set url to a server that "
                                 "holds the entry");
  return Status(Code::kIo, step + " failed: " + ldap_err2string(result));
}

}  // namespace quorate::ldap
