#include "support/tls/pki.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <unistd.h>

#include <csignal>
#include <stdexcept>

#include "libs/io/address/address.h"

namespace quorate::test {

TlsClient::TlsClient(SSL_CTX* context, const std::string& address) : ssl_(SSL_new(context), SSL_free) {
  std::signal(SIGPIPE, SIG_IGN);  // OpenSSL writes without MSG_NOSIGNAL
  std::vector<host::SocketAddress> to;
  if (!host::resolve(address, false, &to).ok()) throw std::runtime_error("bad address " + address);
  fd_ = socket(to[0].family(), SOCK_STREAM | SOCK_CLOEXEC, 0);
  const timeval limit{20, 0};
  setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  setsockopt(fd_, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  const int on = 1;
  setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  SSL_set_fd(ssl(), fd_);
  ERR_clear_error();
  check(connect(fd_, to[0].raw(), to[0].size) == 0 && SSL_connect(ssl()) == 1);
}

TlsClient::~TlsClient() { close(fd_); }

bool TlsClient::check(bool is_ok) {
  if (is_ok || !error_.empty()) return is_ok;
  const char* reason = ERR_reason_error_string(ERR_get_error());
  error_ = reason != nullptr ? reason : "closed";
  ERR_clear_error();
  return false;
}

bool TlsClient::write(const std::string& bytes) {
  return error_.empty() && check(SSL_write(ssl(), bytes.data(), static_cast<int>(bytes.size())) > 0);
}

std::string TlsClient::read(size_t size) {
  std::string bytes(size, '\0');
  size_t filled = 0, got = 0;
  while (filled < size && error_.empty() &&
         check(SSL_read_ex(ssl(), bytes.data() + filled, size - filled, &got) == 1))
    filled += got;
  bytes.resize(filled);
  return bytes;
}

bool TlsClient::is_served(const std::string& preface) { return write(preface) && read(1).size() == 1; }

std::string TlsClient::server_common_name() const {
  char name[256] = "";
  if (const X509* certificate = SSL_get0_peer_certificate(ssl()))
    X509_NAME_get_text_by_NID(X509_get_subject_name(certificate), NID_commonName, name, sizeof name);
  return name;
}

const std::string& http2_preface() {
  static const std::string preface =
      "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + std::string("\0\0\0\4\0\0\0\0\0", 9);
  return preface;
}

}  // namespace quorate::test
