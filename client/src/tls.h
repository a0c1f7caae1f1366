// The client's TLS files, and what it checks and offers in a handshake that gRPC runs. [thread-safe]
#pragma once

#include <functional>
#include <future>
#include <memory>
#include <string>
#include <string_view>

#include "quorate/client/options.h"
#include "quorate/client/status.h"

namespace quorate::x509 {
class Verifier;
}

namespace quorate::client {

struct TlsFiles {
  std::string cert, key;  // in the plain PEM that gRPC reads; empty: none
  // Made on first use. Not valid: any server is accepted.
  std::shared_future<std::shared_ptr<const x509::Verifier>> verifier;
  std::string authorities;  // what the verifier is made from
};

// Errors: kInvalidArgument, naming the file.
Result<TlsFiles> read_tls_files(const TlsOptions& options);
// Replaces `files` if the files have changed and are usable, and then returns true.
Result<bool> reread_tls_files(const TlsOptions& options, TlsFiles& files);

// Errors: kInvalidArgument, naming the file.
Result<std::string> read_password_file(const std::string& path);
// False for a pipe, which gives its contents only once.
bool can_read_again(const std::string& path);

// Takes the server's chain in PEM, and returns why it is refused, or "". May block to read the system's CAs.
using ServerCheck = std::function<std::string(std::string_view chain)>;
// `server_name` is a name or an IP address, with or without a port.
ServerCheck make_server_check(const TlsFiles& files, const std::string& server_name);

// A certificate in PEM whose key is discarded, to give to gRPC as its only root. Connections with this root
// offer etcdctl's curves and cipher suites.
const std::string& marker_root();

}  // namespace quorate::client
