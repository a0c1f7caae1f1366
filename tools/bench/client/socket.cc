#include "client/socket.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "base.h"
#include "libs/x509/issue.h"

namespace quorate::bench {
namespace {

std::string openssl_error() {
  const unsigned long code = ERR_get_error();
  ERR_clear_error();
  if (ERR_SYSTEM_ERROR(code)) return strerror(ERR_GET_REASON(code));
  const char* reason = ERR_reason_error_string(code);
  return reason != nullptr ? reason : "the server closed the connection";
}

}  // namespace

Endpoint::Endpoint(const std::string& text, bool tls_by_default)
    : name(text), authority(text), tls(tls_by_default) {
  const auto refuse = [&] {
    throw UsageError(format("endpoint '%s' is neither HOST:PORT nor an http, https, unix or unixs URL",
                            printable(text).c_str()));
  };
  if (printable(text) != text) refuse();
  if (const size_t end = text.find("://"); end != std::string::npos) {
    const std::string scheme = text.substr(0, end);
    authority = text.substr(end + 3);
    tls = scheme == "https" || scheme == "unixs";
    if (scheme == "unix" || scheme == "unixs") {
      unix_path = authority;
      authority = host = "localhost";
      if (unix_path.empty() || unix_path.size() >= sizeof(sockaddr_un::sun_path)) refuse();
      return;
    }
    if (scheme != "http" && scheme != "https") refuse();
    if (authority.ends_with('/')) authority.pop_back();
  }
  const size_t colon = authority.rfind(':');
  if (colon == std::string::npos || colon == 0) refuse();
  host = authority.substr(0, colon);
  port = authority.substr(colon + 1);
  if (port.empty() || port.size() > 5 || port.find_first_not_of("0123456789") != std::string::npos ||
      std::stoi(port) > 65535)
    refuse();
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
}

TlsContext make_tls_context(const TlsOptions& options) {
  TlsContext context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  SSL_CTX* raw = context.get();
  const auto require = [](bool done, const char* flag, const std::string& path) {
    if (!done) throw Failure(format("cannot use %s %s: %s", flag, path.c_str(), openssl_error().c_str()));
  };
  require(raw != nullptr, "TLS", "");
  SSL_CTX_set_mode(raw, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_CTX_set_read_ahead(raw, 1);
  SSL_CTX_set_verify(raw, options.skip_verify ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, nullptr);
  if (options.cacert.empty())
    SSL_CTX_set_default_verify_paths(raw);
  else
    require(SSL_CTX_load_verify_file(raw, options.cacert.c_str()) == 1, "--cacert", options.cacert);
  if (!options.cert.empty()) {
    require(SSL_CTX_use_certificate_chain_file(raw, options.cert.c_str()) == 1, "--cert", options.cert);
    require(SSL_CTX_use_PrivateKey_file(raw, options.key.c_str(), SSL_FILETYPE_PEM) == 1, "--key",
            options.key);
  }
  return context;
}

void write_certificate(const std::string& cert_path, const std::string& key_path) {
  std::string cert, key;
  if (!x509::make_self_signed({"127.0.0.1"}, time(nullptr), 1, &cert, &key))
    throw Failure("cannot create a certificate: " + openssl_error());
  write_file(cert_path, cert);
  write_file(key_path, key);
}

Socket::Socket(const Endpoint& endpoint, const TlsContext& tls, std::string_view alpn, uint64_t timeout_ns)
    : name_(endpoint.name) {
  const uint64_t deadline = now_ns() + timeout_ns;
  connect(endpoint, deadline);
  if (endpoint.tls) handshake(endpoint, tls, alpn, deadline);
}

void Socket::fail(const std::string& what) const { throw SocketFailure(name_ + ": " + what); }

bool Socket::wait(short events, uint64_t deadline) const {
  for (pollfd entry{fd(), events, 0}; now_ns() < deadline;) {
    throw_if_interrupted();
    if (poll(&entry, 1, 100) > 0) return true;
  }
  return false;
}

// Returns an errno, or 0.
int Socket::try_connect(const void* address, size_t size, uint64_t deadline) {
  const auto* generic = static_cast<const sockaddr*>(address);
  fd_ = host::OpenFile(socket(generic->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (fd() < 0) return errno;
  if (::connect(fd(), generic, size) == 0) return 0;
  if (errno != EINPROGRESS) return errno;
  if (!wait(POLLOUT, deadline)) return ETIMEDOUT;
  int error = 0;
  socklen_t length = sizeof error;
  getsockopt(fd(), SOL_SOCKET, SO_ERROR, &error, &length);
  return error;
}

void Socket::connect(const Endpoint& endpoint, uint64_t deadline) {
  int error = ENOENT;
  if (!endpoint.unix_path.empty()) {
    sockaddr_un address{AF_UNIX, {}};
    endpoint.unix_path.copy(address.sun_path, sizeof address.sun_path - 1);
    error = try_connect(&address, sizeof address, deadline);
  } else {
    addrinfo hints{}, *found = nullptr;
    hints.ai_socktype = SOCK_STREAM;
    if (const int code = getaddrinfo(endpoint.host.c_str(), endpoint.port.c_str(), &hints, &found))
      fail(gai_strerror(code));
    const std::shared_ptr<addrinfo> owner(found, freeaddrinfo);
    for (const addrinfo* address = found; address != nullptr && error != 0; address = address->ai_next)
      error = try_connect(address->ai_addr, address->ai_addrlen, deadline);
    const int on = 1;
    setsockopt(fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  }
  if (error != 0) fail(format("cannot connect: %s", strerror(error)));
}

void Socket::handshake(const Endpoint& endpoint, const TlsContext& tls, std::string_view alpn,
                       uint64_t deadline) {
  ssl_.reset(SSL_new(tls.get()), SSL_free);
  SSL* ssl = ssl_.get();
  if (ssl == nullptr || SSL_set_fd(ssl, fd()) != 1) fail(openssl_error());
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), endpoint.host.c_str()) != 1) {
    SSL_set1_host(ssl, endpoint.host.c_str());
    SSL_set_tlsext_host_name(ssl, endpoint.host.c_str());
  }
  std::string protocols(1, static_cast<char>(alpn.size()));
  protocols += alpn;
  SSL_set_alpn_protos(ssl, reinterpret_cast<const uint8_t*>(protocols.data()), protocols.size());
  ERR_clear_error();
  for (int result; (result = SSL_connect(ssl)) != 1;) {
    const int error = SSL_get_error(ssl, result);
    if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE) {
      if (!wait(error == SSL_ERROR_WANT_READ ? POLLIN : POLLOUT, deadline)) fail("TLS handshake timed out");
    } else if (ERR_GET_REASON(ERR_peek_error()) == SSL_R_CERTIFICATE_VERIFY_FAILED) {
      fail(format("the server's certificate is not trusted (%s); check --cacert",
                  X509_verify_cert_error_string(SSL_get_verify_result(ssl))));
    } else {
      fail("TLS handshake failed: " + openssl_error());
    }
  }
}

size_t Socket::tls_result(int result) const {
  if (result > 0) return result;
  const int error = SSL_get_error(ssl_.get(), result);
  if (error != SSL_ERROR_WANT_READ && error != SSL_ERROR_WANT_WRITE) fail("TLS: " + openssl_error());
  return 0;
}

size_t Socket::write(std::string_view bytes) {
  if (ssl_) return tls_result(SSL_write(ssl_.get(), bytes.data(), std::min<size_t>(bytes.size(), 1 << 30)));
  const ssize_t n = send(fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  if (n < 0 && errno != EAGAIN && errno != EINTR) fail(format("send: %s", strerror(errno)));
  return n < 0 ? 0 : n;
}

size_t Socket::read(char* buffer, size_t size) {
  if (ssl_) return tls_result(SSL_read(ssl_.get(), buffer, size));
  const ssize_t n = recv(fd(), buffer, size, 0);
  if (n == 0) fail("the server closed the connection (does it expect TLS?)");
  if (n < 0 && errno != EAGAIN && errno != EINTR) fail(format("recv: %s", strerror(errno)));
  return n < 0 ? 0 : n;
}

bool Socket::has_buffered() const { return ssl_ && SSL_has_pending(ssl_.get()) == 1; }

}  // namespace quorate::bench
