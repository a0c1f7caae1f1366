#include "tools/ctl/console/command.h"

#include <openssl/pem.h>

#include "client/internal/reason.h"
#include "console/embed/files.h"
#include "tools/ctl/console/server.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::console {
namespace {

// Empty if the file has no certificate with a common name.
std::string common_name(const std::string& path) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> file(BIO_new_file(path.c_str(), "r"), BIO_free);
  if (file == nullptr) return {};
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(
      PEM_read_bio_X509(file.get(), nullptr, nullptr, nullptr), X509_free);
  char name[1025] = "";
  if (certificate != nullptr)
    X509_NAME_get_text_by_NID(X509_get_subject_name(certificate.get()), NID_commonName, name, sizeof name);
  return name;
}

// The page needs the name to look up which keys it may list.
std::string user_of(const client::Options& options) {
  if (!options.user.empty() || !options.token.empty() || options.tls.cert_file.empty()) return options.user;
  return common_name(options.tls.cert_file);
}

// The page cannot log in through this server, so missing credentials are reported here.
void check_credentials(const Context& context) {
  check(context.connection()->wait_connected());
  pb::MemberListResponse members;
  const client::Status status = context.try_call("Cluster/MemberList", pb::MemberListRequest(), members);
  check_login(status);
  if (client::reason_of(status) == client::Reason::kTokenRefused)
    throw Failure(kBadConnection,
                  describe(status) + "; log in with --user, or give a certificate with --cert");
}

int run(const Arguments& arguments) {
  if (quorate::console::files().empty()) throw Failure(kError, quorate::console::kNotBuilt);
  const int64_t port = arguments.integer("port");
  if (port < 0 || port > 65535) throw Failure(kBadArguments, "--port must be from 0 to 65535");
  const Context context(arguments);
  check_credentials(context);
  SignalHandler signals([](int) {});
  const Server server(context, static_cast<uint16_t>(port), user_of(context.connection()->options()));
  print(server.url() + "\n");
  print_error("Open this URL in a browser. Whoever has it acts with your credentials. Ctrl-C stops.\n");
  signals.wait();
  return 0;
}

}  // namespace

// clang-format off
Command command() {
  return {"console", "", 0, 0, "Serve the web console on this machine",
    "Prints a URL on 127.0.0.1 that contains a random secret, and runs until interrupted. The page uses the "
    "endpoints, certificate and user of this command. The cluster needs no flag for it, and may be etcd.",
    "quoratectl console\n"
    "quoratectl --endpoints=https://10.0.0.1:2379 --cacert=ca.crt --cert=root.crt --key=root.key console",
    {{"port", FlagType::kInt, "", "Port to listen on (default: a free one)"}}, run};
}
// clang-format on

}  // namespace quorate::ctl::console
