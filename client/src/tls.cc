#include "tls.h"

#include <openssl/ssl.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <map>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

#include "libs/x509/chain.h"
#include "libs/x509/issue.h"
#include "libs/x509/names.h"
#include "libs/x509/pem.h"

namespace quorate::client {
namespace {

// gRPC's threads outlive main(), and crash in OpenSSL if exit() frees its state. OpenSSL's first caller
// decides whether it does, so this runs before main() and before the program's static constructors.
[[gnu::constructor(101)]] void keep_openssl_at_exit() {
  OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
}

// `parse(content)` returns the problem, or "".
template <typename Parse>
Status read_file(const std::string& what, const std::string& path, Parse parse) {
  if (path.empty()) return {};
  constexpr size_t kMaxBytes = 4 << 20;
  const std::string name = what + " \"" + path + "\"";
  const std::unique_ptr<FILE, int (*)(FILE*)> file(std::fopen(path.c_str(), "rbe"), std::fclose);
  std::string content;
  if (file) {
    char buffer[16384];
    for (size_t size = 1; size != 0 && content.size() <= kMaxBytes; content.append(buffer, size))
      size = std::fread(buffer, 1, sizeof buffer, file.get());
  }
  if (!file || std::ferror(file.get()) != 0)
    return {Code::kInvalidArgument,
            "cannot read the " + name + ": " + std::generic_category().message(errno)};
  const std::string problem = content.size() > kMaxBytes ? "is larger than 4 MiB" : parse(content);
  return problem.empty() ? Status() : Status{Code::kInvalidArgument, "the " + name + " " + problem};
}

// gRPC would only log this, at each attempt to connect.
bool can_present(const std::vector<x509::Certificate>& chain) {
  const x509::Owned<SSL_CTX, SSL_CTX_free> context(SSL_CTX_new(TLS_client_method()));
  if (!context || SSL_CTX_use_certificate(context.get(), chain[0].get()) != 1) return false;
  for (size_t i = 1; i < chain.size(); ++i)
    if (SSL_CTX_add1_chain_cert(context.get(), chain[i].get()) != 1) return false;
  return true;
}

Status read_pair(const TlsOptions& options, TlsFiles& files) {
  std::vector<x509::Certificate> chain;
  Status status = read_file("certificate file", options.cert_file, [&](const std::string& pem) {
    std::string problem = x509::parse_certificates(pem, x509::FileKind::kChain, &chain);
    if (!problem.empty() || can_present(chain)) return problem;
    return "cannot be used: " + x509::openssl_error() + " (RSA keys need 2048 bits, signatures SHA-256)";
  });
  if (!status.ok() || chain.empty()) return status;
  for (const x509::Certificate& certificate : chain) files.cert += x509::to_pem(certificate.get());
  return read_file("private key file", options.key_file, [&](const std::string& pem) {
    x509::Key key;
    if (std::string problem = x509::parse_key(pem, &key); !problem.empty()) return problem;
    if (!x509::is_key_of(chain[0].get(), key.get()))
      return "does not match the first certificate in \"" + options.cert_file + "\"";
    files.key = x509::to_pem(key.get());
    return std::string();
  });
}

// A bundle from the environment is parsed only here: that takes 0.1 s, and plaintext connections do not need
// it.
std::shared_ptr<const x509::Verifier> make_verifier(std::vector<x509::Certificate> parsed,
                                                    const std::string& pem) {
  if (parsed.empty() && !pem.empty()) (void)x509::parse_certificates(pem, x509::FileKind::kBundle, &parsed);
  const char* source = parsed.empty() ? "the system's CAs" : "the CA certificate file";
  return std::make_shared<x509::Verifier>(std::move(parsed), source);
}

std::string without_port(const std::string& name) {
  if (name.starts_with('[')) return name.substr(1, name.find(']') - 1);
  return name.find(':') == name.rfind(':') ? name.substr(0, name.find(':')) : name;
}

struct Marker {
  std::string pem;
  std::vector<x509::Certificate> parsed;
  std::mutex mutex;
  std::map<SSL*, std::thread::id> unfinished;  // see on_new_connection()
};

thread_local SSL* newest_unfinished = nullptr;

bool has_marker(const SSL* ssl, const Marker& marker) {
  const SSL_CTX* context = SSL_get_SSL_CTX(ssl);
  X509_STORE* store = context == nullptr ? nullptr : SSL_CTX_get_cert_store(context);
  if (store == nullptr || X509_STORE_lock(store) != 1) return false;
  const STACK_OF(X509_OBJECT)* roots = X509_STORE_get0_objects(store);
  const X509* root =
      sk_X509_OBJECT_num(roots) == 1 ? X509_OBJECT_get0_X509(sk_X509_OBJECT_value(roots, 0)) : nullptr;
  const bool is_marked = root != nullptr && X509_cmp(root, marker.parsed[0].get()) == 0;
  X509_STORE_unlock(store);
  return is_marked;
}

// gRPC offers only the curve P-256, which in TLS 1.2 rules out certificates on any other, and it has no
// setting for that. The marker tells our connections from the others of the process.
void offer_more(SSL* ssl, const Marker& marker) {
  if (!has_marker(ssl, marker)) return;
  // "?" skips a group that OpenSSL lacks. "*" sends its key at once, so that no server needs a second round
  // trip.
  const bool has_post_quantum = OpenSSL_version_num() >= 0x30500000;
  SSL_set1_groups_list(
      ssl, has_post_quantum ? "?*X25519MLKEM768:*P-256:?X25519:P-384:P-521" : "P-256:X25519:P-384:P-521");
  if (std::getenv("GRPC_SSL_CIPHER_SUITES") == nullptr)
    SSL_set_cipher_list(ssl, "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES+SHA1");
}

// OpenSSL 3.0 calls this when a connection is complete, but 3.5 before it even has its context. Then the work
// waits for the BIO that gRPC makes next, on the same thread and before the handshake.
void on_new_connection(void* connection, void*, CRYPTO_EX_DATA*, int, long, void* argument) {
  SSL* ssl = static_cast<SSL*>(connection);
  Marker& marker = *static_cast<Marker*>(argument);
  if (SSL_get_SSL_CTX(ssl) != nullptr) return offer_more(ssl, marker);
  const std::lock_guard lock(marker.mutex);
  marker.unfinished[ssl] = std::this_thread::get_id();
  newest_unfinished = ssl;
}

void on_new_bio(void*, void*, CRYPTO_EX_DATA*, int, long, void* argument) {
  SSL* ssl = std::exchange(newest_unfinished, nullptr);
  if (ssl == nullptr) return;
  Marker& marker = *static_cast<Marker*>(argument);
  const std::lock_guard lock(marker.mutex);
  // A connection that is not gRPC's may be gone by now.
  const auto found = marker.unfinished.find(ssl);
  if (found == marker.unfinished.end() || found->second != std::this_thread::get_id()) return;
  marker.unfinished.erase(found);
  offer_more(ssl, marker);
}

void on_free_connection(void* connection, void*, CRYPTO_EX_DATA*, int, long, void* argument) {
  Marker& marker = *static_cast<Marker*>(argument);
  const std::lock_guard lock(marker.mutex);
  marker.unfinished.erase(static_cast<SSL*>(connection));
}

}  // namespace

Result<TlsFiles> read_tls_files(const TlsOptions& options) {
  const char* grpc_roots = std::getenv("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH");
  std::vector<x509::Certificate> authorities;
  TlsFiles files;
  const auto parse = [&](const std::string& pem) {
    files.authorities = pem;
    return x509::parse_certificates(pem, x509::FileKind::kBundle, &authorities);
  };
  if (Status status = read_file("CA certificate file", options.ca_file, parse); !status.ok()) return status;
  // As in gRPC, the system's CAs apply if that file cannot be read.
  if (options.ca_file.empty() && grpc_roots != nullptr) {
    (void)read_file("CA certificate file", grpc_roots, [&](const std::string& pem) {
      files.authorities = pem;
      return std::string();
    });
  }
  if (Status status = read_pair(options, files); !status.ok()) return status;
  if (options.insecure_skip_verify) return files;
  files.verifier =
      std::async(std::launch::deferred, make_verifier, std::move(authorities), files.authorities);
  return files;
}

bool can_read_again(const std::string& path) {
  std::error_code ignored;
  return !std::filesystem::is_other(path, ignored);
}

Result<bool> reread_tls_files(const TlsOptions& options, TlsFiles& files) {
  if (!can_read_again(options.ca_file) || !can_read_again(options.cert_file) ||
      !can_read_again(options.key_file))
    return false;
  Result<TlsFiles> now = read_tls_files(options);
  if (!now.ok()) return now.status();
  if (now->cert == files.cert && now->authorities == files.authorities) return false;
  files = std::move(*now);
  return true;
}

Result<std::string> read_password_file(const std::string& path) {
  std::string password;
  Status status = read_file("password file", path, [&](const std::string& text) {
    password = text.substr(text.starts_with("\xef\xbb\xbf") ? 3 : 0);
    password.erase(password.find_last_not_of("\r\n") + 1);
    return std::string(password.empty() ? "is empty" : "");
  });
  if (!status.ok()) return status;
  return password;
}

ServerCheck make_server_check(const TlsFiles& files, const std::string& server_name) {
  const auto verifier = files.verifier.valid() ? files.verifier.get() : nullptr;
  return [verifier, host = without_port(server_name)](std::string_view pem) -> std::string {
    if (!verifier) return "";
    std::vector<x509::Certificate> chain;
    if (!x509::parse_certificates(pem, x509::FileKind::kChain, &chain).empty())
      return "the server presented no certificate that can be read";
    std::vector<X509*> presented;
    presented.reserve(chain.size());
    for (const x509::Certificate& certificate : chain) presented.push_back(certificate.get());
    if (const auto rejection = verifier->verify(presented, x509::Usage::kServer, std::time(nullptr)))
      return rejection->text;
    return x509::covers_host(presented[0], host) ? ""
                                                 : x509::describe(presented[0]) + "is not valid for " + host;
  };
}

const std::string& marker_root() {
  static Marker* const marker = [] {  // never freed: gRPC's threads may connect during exit
    auto* made = new Marker;
    std::string key;
    // If this fails, so does every handshake: gRPC has no root.
    if (x509::make_self_signed({}, std::time(nullptr), 1, &made->pem, &key) &&
        x509::parse_certificates(made->pem, x509::FileKind::kChain, &made->parsed).empty()) {
      BIO_get_ex_new_index(0, made, on_new_bio, nullptr, nullptr);
      SSL_get_ex_new_index(0, made, on_new_connection, nullptr, on_free_connection);
    }
    return made;
  }();
  return marker->pem;
}

}  // namespace quorate::client
