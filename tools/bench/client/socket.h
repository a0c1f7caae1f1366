// A client's TCP or Unix socket, with or without TLS. Errors are thrown as Failure.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base.h"
#include "libs/io/base/open_file.h"

struct ssl_ctx_st;
struct ssl_st;

namespace quorate::bench {

struct Endpoint {
  // Takes HOST:PORT, or a URL with the scheme http, https, unix or unixs. Throws UsageError.
  Endpoint(const std::string& text, bool tls_by_default);

  std::string name;       // as given
  std::string authority;  // HOST:PORT
  std::string host, port;
  std::string unix_path;
  bool tls;
};

struct TlsOptions {
  std::string cacert, cert, key;
  bool skip_verify = false;
};

using TlsContext = std::shared_ptr<ssl_ctx_st>;
TlsContext make_tls_context(const TlsOptions& options);

// Writes a new self-signed certificate for 127.0.0.1, and its key.
void write_certificate(const std::string& cert_path, const std::string& key_path);

// Its text begins with the endpoint's name.
struct SocketFailure : Failure {
  using Failure::Failure;
};

class Socket {
 public:
  // Blocks until the connection and its handshake are complete. Nothing else blocks.
  Socket(const Endpoint& endpoint, const TlsContext& tls, std::string_view alpn, uint64_t timeout_ns);

  int fd() const { return fd_.get(); }
  // Both return 0 if they would block.
  size_t write(std::string_view bytes);
  size_t read(char* buffer, size_t size);
  // Whether TLS holds received bytes, for which the descriptor does not become readable.
  bool has_buffered() const;
  [[noreturn]] void fail(const std::string& what) const;

 private:
  int try_connect(const void* address, size_t size, uint64_t deadline);
  void connect(const Endpoint& endpoint, uint64_t deadline);
  void handshake(const Endpoint& endpoint, const TlsContext& tls, std::string_view alpn, uint64_t deadline);
  bool wait(short events, uint64_t deadline) const;
  size_t tls_result(int result) const;

  std::string name_;
  host::OpenFile fd_;
  std::shared_ptr<ssl_st> ssl_;
};

}  // namespace quorate::bench
