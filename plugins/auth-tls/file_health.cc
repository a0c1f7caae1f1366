#include "file_health.h"

#include "libs/x509/names.h"

namespace quorate::tls {
namespace {

using plugin::FileProblem;

constexpr int64_t kRecheckSeconds = 60;  // a certificate may become valid
constexpr size_t kMaxKeys = 32;

// Why a peer with the same policy would refuse the pair, or nothing.
std::string find_rejection(const Policy& policy, const KeyPair& pair, int64_t now_s) {
  const Credentials& credentials = policy.credentials();
  std::vector<X509*> presented;
  presented.reserve(pair.chain.size());
  for (const Certificate& certificate : pair.chain) presented.push_back(certificate.get());
  const bool serves = &pair == &credentials.serving, dials = !serves || credentials.dialling.chain.empty();
  for (const x509::Usage usage : {x509::Usage::kServer, x509::Usage::kClient}) {
    if (!(usage == x509::Usage::kServer ? serves : dials)) continue;
    if (const auto rejection = policy.verifier().verify(presented, usage, now_s)) return rejection->text;
  }
  return policy.is_allowed(presented[0])
             ? ""
             : x509::describe(presented[0]) + "does not match --peer-cert-allowed-*";
}

std::string find_wrong_host(X509* certificate, const std::vector<std::string>& hosts) {
  for (const std::string& host : hosts)
    if (x509::covers_host(certificate, host)) return "";
  return hosts.empty() ? "" : x509::describe(certificate) + "is not valid for " + hosts[0];
}

// None if there are too many to report.
std::set<std::string> keys_of(CertificateSpan certificates) {
  std::set<std::string> keys;
  if (certificates.size() > kMaxKeys) return keys;
  for (const Certificate& certificate : certificates) keys.insert(key_id_of(certificate));
  return keys;
}

// A peer may trust any certificate of the chain, or any of their issuers. None if an issuer is unknown here.
std::set<std::string> issuer_keys_of(CertificateSpan chain, CertificateSpan authorities) {
  std::vector<Certificate> found(chain.begin(), chain.end());
  for (const Certificate& certificate : chain) {
    const auto is_issuer = [&](const Certificate& other) { return has_signed(other, certificate); };
    if (std::ranges::any_of(chain, is_issuer)) continue;
    const auto issuer = std::ranges::find_if(authorities, is_issuer);
    if (issuer == authorities.end()) return {};
    found.push_back(*issuer);
  }
  return keys_of(found);
}

std::string digest_of(const x509::Serials* revoked) {
  std::string text;
  if (revoked != nullptr)
    for (const std::string& serial : *revoked) text.append(serial).append("\n");
  return short_digest(text);
}

}  // namespace

void FileHealth::update(int64_t now_s) {
  if (!endpoint_->has_files()) return;
  std::shared_ptr<const Policy> policy = endpoint_->policy()->get();
  std::set<std::string> broken = endpoint_->broken_options();
  if (policy == policy_ && broken == broken_options_ && std::abs(now_s - examined_s_) < kRecheckSeconds)
    return;
  policy_ = std::move(policy);
  broken_options_ = std::move(broken);
  examined_s_ = now_s;
  Results results = examine(now_s);
  const std::lock_guard lock(mutex_);
  results_ = std::move(results);
}

FileHealth::Results FileHealth::examine(int64_t now_s) {
  const EndpointOptions& options = policy_->options();
  const Credentials& credentials = policy_->credentials();
  Results results;
  std::vector<Certificate> own;
  for (const KeyPair* pair : {&credentials.serving, &credentials.dialling}) {
    if (pair->chain.empty()) continue;
    results.files.push_back(
        examine_pair(pair == &credentials.serving ? options.cert : options.dial_cert, *pair, now_s));
    own.insert(own.end(), pair->chain.begin(), pair->chain.end());
  }
  if (!credentials.authorities.empty())
    results.files.push_back(
        {.name = options.ca, .lifetime = lifetime_of_bundle(credentials.authorities, own, now_s)});
  if (credentials.revoked) results.files.push_back({options.crl});
  for (File& file : results.files)
    if (broken_options_.contains(file.name.option)) file.problem = FileProblem::kNotLoaded;
  if (options.is_peer) results.authority_keys = keys_of(credentials.authorities);
  if (options.requires_client_cert()) {
    results.revocation_option = options.crl.option;
    results.revocation_digest = digest_of(credentials.revoked.get());
    results.revocations = credentials.revoked ? credentials.revoked->size() : 0;
  }
  return results;
}

FileHealth::File FileHealth::examine_pair(const NamedFile& name, const KeyPair& pair, int64_t now_s) {
  const Credentials& credentials = policy_->credentials();
  File file{.name = name, .lifetime = lifetime_of(pair.chain)};
  if (&pair == &credentials.serving)
    record_check(FileProblem::kWrongHost, find_wrong_host(pair.chain[0].get(), hosts_), &file);
  // Clients may trust another CA than the one that signs their own certificates.
  if (!policy_->options().is_peer || credentials.authorities.empty()) return file;
  const std::string rejection = find_rejection(*policy_, pair, now_s);
  record_check(FileProblem::kRejected, rejection, &file);
  if (rejection.empty()) file.issuer_keys = issuer_keys_of(pair.chain, credentials.authorities);
  return file;
}

// A check that has never passed does not fit this deployment: a proxy may end TLS, or each member may trust
// only the others. If it does fit, the member has no connections, which is plain to see.
void FileHealth::record_check(FileProblem check, const std::string& error, File* file) {
  const std::pair key(file->name.option, check);
  if (!error.empty() && !errors_.contains(key)) return;
  const bool is_new = std::exchange(errors_[key], error) != error;
  if (error.empty()) return;
  file->problem = check;
  if (is_new)
    write_log(log_, plugin::LogLevel::kWarn,
              "new connections will fail with this TLS file; restart no member yet",
              {{"option", file->name.option}, {"path", file->name.path}, {"error", error}});
}

void FileHealth::report(plugin::ChannelHealthSink* sink) const {
  const auto view = [](const std::string& text) { return plugin::ByteView(text.data(), text.size()); };
  const std::lock_guard lock(mutex_);
  for (const File& file : results_.files) {
    const plugin::ByteView option = view(file.name.option), path = view(file.name.path);
    sink->file(option, path, file.problem);
    if (file.lifetime) sink->expiry(option, path, file.lifetime->due(), file.lifetime->end);
    for (const std::string& key : file.issuer_keys) sink->peer_issuer(option, view(key));
  }
  for (const std::string& key : results_.authority_keys) sink->peer_authority(view(key));
  if (!results_.revocation_option.empty())
    sink->revocations(view(results_.revocation_option), results_.revocations,
                      view(results_.revocation_digest));
}

}  // namespace quorate::tls
