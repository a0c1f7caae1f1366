#include "endpoint.h"

#include <algorithm>

#include "identity_warnings.h"
#include "quorate/plugin/json_string.h"

#include "common/auth_input.h"
#include "libs/x509/issue.h"

namespace quorate::tls {
namespace {

using plugin::Code;
using plugin::LogLevel;
using plugin::Ref;
using plugin::Status;
using x509::FileKind;
using x509::name_text;
using x509::unix_seconds;

constexpr int64_t kDay = 86400;
constexpr int64_t kExpiryNotice = 30 * kDay;
constexpr uint32_t kLooksBetweenRetries = 20;  // a read may fail for a reason that passes, such as EMFILE

// Control characters become blanks.
void append_quoted(std::string_view text, std::string* json) {
  std::string line(text);
  std::ranges::replace_if(
      line, [](unsigned char c) { return c < ' '; }, ' ');
  plugin::append_json_string(line, json);
}

Status about(const NamedFile& file, const std::string& problem) {
  if (problem.empty()) return {};
  return Status(Code::kInvalid, "--" + file.option + ": " + file.path + " " + problem);
}

// Appears whole or not at all.
Status write_file(plugin::Files* files, const std::string& path, const std::string& bytes) {
  const std::string temporary = path + ".tmp";
  Ref<plugin::File> file;
  Status s = files->open(temporary.c_str(), plugin::kOpenWrite | plugin::kOpenCreate | plugin::kOpenTruncate,
                         file.out());
  if (s.ok()) s = file->append({bytes.data(), bytes.size()});
  if (s.ok()) s = file->sync();
  return s.ok() ? files->rename(temporary.c_str(), path.c_str()) : s;
}

// Calls `visit(file, certificate)` with the certificate of each file that expires first.
template <typename Visit>
void for_each_first_expiry(const Policy& policy, Visit visit) {
  const auto first_of = [&](const NamedFile& file, const std::vector<Certificate>& all) {
    const auto first =
        std::min_element(all.begin(), all.end(), [](const Certificate& a, const Certificate& b) {
          return ASN1_TIME_compare(X509_get0_notAfter(a.get()), X509_get0_notAfter(b.get())) < 0;
        });
    if (first != all.end()) visit(file, first->get());
  };
  first_of(policy.options().cert, policy.credentials().serving.chain);
  first_of(policy.options().dial_cert, policy.credentials().dialling.chain);
  first_of(policy.options().ca, policy.credentials().authorities);
}

}  // namespace

void write_log(plugin::Log* log, LogLevel level, std::string_view message, Fields fields) {
  std::string json = "{";
  for (const auto& [name, value] : fields) {
    if (json.size() > 1) json += ',';
    append_quoted(name, &json);
    json += ':';
    append_quoted(value, &json);
  }
  json += '}';
  log->write(level, {message.data(), message.size()}, {json.data(), json.size()});
}

const NamedFile& Endpoint::file_of(Part part) const {
  const NamedFile* const files[kParts] = {&options_.cert, &options_.dial_cert, &options_.ca, &options_.crl};
  return *files[part];
}

bool Endpoint::has_files() const {
  for (const Part part : {kServing, kDialling, kAuthorities, kRevocations})
    if (!file_of(part).path.empty()) return true;
  return false;
}

std::set<std::string> Endpoint::broken_options() const {
  std::set<std::string> broken;
  for (const Part part : {kServing, kDialling, kAuthorities, kRevocations})
    if (!watches_[part].error.empty() && !(part == kServing && options_.auto_tls))
      broken.insert(file_of(part).option);
  return broken;
}

std::string Endpoint::fingerprint(Part part) const {
  const auto of = [this](const NamedFile& file) {
    plugin::FileStat stat;
    if (!services_.files->stat(file.path.c_str(), &stat).ok()) return std::string("absent;");
    std::string text;
    for (const uint64_t number : {stat.size, stat.modified_unix_ns, stat.born_unix_ns, uint64_t{stat.mode}})
      text.append(std::to_string(number)).append(";");
    return text;
  };
  if (part != kServing && part != kDialling) return of(file_of(part));
  return of(file_of(part)) + of(part == kServing ? options_.key : options_.dial_key);
}

Status Endpoint::read_file(const NamedFile& file, std::string* bytes) const {
  plugin::FileStat stat;
  Status s = services_.files->stat(file.path.c_str(), &stat);
  if (s.ok()) {
    if (stat.is_directory != 0) return about(file, "is a directory");
    if (stat.size == 0) return about(file, "is empty, or not a regular file");
    s = common::read_file(*services_.files, file.path, 16, bytes);
  }
  return s.ok() ? s : Status(s.code(), "--" + file.option + ": " + s.text());
}

Status Endpoint::read_pair(const NamedFile& cert, const NamedFile& key, KeyPair* out,
                           bool* has_damaged_block) const {
  std::string bytes;
  *out = {};
  if (Status s = read_file(cert, &bytes); !s.ok()) return s;
  std::string problem = x509::parse_certificates(bytes, FileKind::kChain, &out->chain, has_damaged_block);
  if (!problem.empty()) return about(cert, problem);
  if (Status s = read_file(key, &bytes); !s.ok()) return s;
  problem = x509::parse_key(bytes, &out->key);
  OPENSSL_cleanse(bytes.data(), bytes.size());
  if (problem.empty() && !x509::is_key_of(out->chain[0].get(), out->key.get()))
    problem = "does not match the first certificate in " + cert.path;
  return about(key, problem);
}

Status Endpoint::read(Part part, Credentials* into, bool* has_damaged_block) const {
  if (part == kServing) return read_pair(options_.cert, options_.key, &into->serving, has_damaged_block);
  if (part == kDialling)
    return read_pair(options_.dial_cert, options_.dial_key, &into->dialling, has_damaged_block);
  std::string bytes;
  if (Status s = read_file(file_of(part), &bytes); !s.ok()) return s;
  if (part == kAuthorities)
    return about(options_.ca,
                 x509::parse_certificates(bytes, FileKind::kBundle, &into->authorities, has_damaged_block));
  const auto revoked = std::make_shared<x509::Serials>();
  into->revoked = revoked;
  return about(options_.crl, x509::parse_revocations(bytes, revoked.get()));
}

// OpenSSL sees the credentials before any connection does.
Status Endpoint::install(Credentials credentials) {
  auto policy = std::make_shared<Policy>(options_, protocol_, std::move(credentials));
  SSL_CTX* context = nullptr;
  if (Status s = policy->can_serve() ? policy->context(plugin::Side::kServer, &context) : Status(); !s.ok())
    return s;
  if (options_.is_peer && has_files())
    if (Status s = policy->context(plugin::Side::kClient, &context); !s.ok()) return s;
  warn_of_trust_domains(policy_->get().get(), *policy, services_.log);
  policy_->set(std::move(policy));
  next_expiry_check_s_ = 0;
  return {};
}

Status Endpoint::use_self_signed(const std::string& directory, uint64_t years, bool check_only,
                                 KeyPair* out) {
  const std::string flag = std::string("--") + options_.prefix() + "auto-tls: ";
  if (!directory.starts_with('/'))
    return Status(Code::kInvalid, flag + "auto-tls-dir is not an absolute path");
  const std::string folder = directory + (options_.is_peer ? "/peer" : "/client");
  options_.cert.path = folder + "/cert.pem";
  options_.key.path = folder + "/key.pem";
  if (read_pair(options_.cert, options_.key, out, nullptr).ok() &&
      unix_seconds(X509_get0_notAfter(out->chain[0].get())) > now_s())
    return {};
  std::string cert, key;
  if (!x509::make_self_signed(options_.auto_tls_hosts, now_s(), years, &cert, &key))
    return Status(Code::kInternal, flag + "cannot make a certificate: " + x509::openssl_error());
  *out = {};
  Status s = about(options_.cert, x509::parse_certificates(cert, FileKind::kChain, &out->chain));
  if (s.ok()) s = about(options_.key, x509::parse_key(key, &out->key));
  if (check_only) return s;
  plugin::Files* files = services_.files;
  if (s.ok()) s = files->make_dir(directory.c_str());
  if (s.ok()) s = files->make_dir(folder.c_str());
  if (s.ok()) s = write_file(files, options_.key.path, key);
  if (s.ok()) s = write_file(files, options_.cert.path, cert);
  if (s.ok()) s = files->sync_dir(folder.c_str());
  if (!s.ok()) return Status(s.code(), flag + s.text());
  write_log(services_.log, LogLevel::kInfo, "created a self-signed certificate",
            {{"path", options_.cert.path}});
  return {};
}

Status Endpoint::load(const std::string& directory, uint64_t years, bool check_only) {
  warn_of_options();
  Credentials credentials;
  options_.auto_tls = options_.is_self_signed();
  if (options_.auto_tls)
    if (Status s = use_self_signed(directory, years, check_only, &credentials.serving); !s.ok()) return s;
  for (const Part part : {kServing, kDialling, kAuthorities, kRevocations}) {
    if (file_of(part).path.empty()) continue;
    watches_[part].seen = watches_[part].tried = fingerprint(part);
    if (part == kServing && options_.auto_tls) continue;
    if (Status s = read(part, &credentials, &watches_[part].has_damaged_block); !s.ok()) return s;
    if (watches_[part].has_damaged_block)
      write_log(services_.log, LogLevel::kWarn, "a damaged or incomplete PEM block is ignored",
                {{"option", file_of(part).option}, {"path", file_of(part).path}});
  }
  if (Status s = install(std::move(credentials)); !s.ok()) return s;
  warn_of_expiry();
  return {};
}

void Endpoint::reload(bool force) {
  for (const Part part : {kServing, kDialling, kAuthorities, kRevocations})
    if (!file_of(part).path.empty()) reload_part(part, force);
  warn_of_expiry();
}

void Endpoint::reload_part(Part part, bool force) {
  Watch& watch = watches_[part];
  const std::string now = fingerprint(part);
  // A file that is still being written, or whose key has yet to follow, is left for the next look.
  const bool is_settled = std::exchange(watch.seen, now) == now;
  const bool is_new = now != watch.tried;
  const bool is_retry = !watch.error.empty() && ++watch.looks % kLooksBetweenRetries == 0;
  if (!force && !(is_settled && (is_new || is_retry))) return;
  watch.tried = now;
  Credentials credentials = policy_->get()->credentials();
  bool has_damaged_block = false;
  Status status = read(part, &credentials, &has_damaged_block);
  // A start skips such a block, as etcd does. Here, a half-written file would drop certificates that are in
  // use.
  if (status.ok() && has_damaged_block && !watch.has_damaged_block)
    status = about(file_of(part), "has a damaged or incomplete PEM block");
  if (status.ok()) status = install(std::move(credentials));
  if (status.ok()) watch.has_damaged_block = has_damaged_block;
  const bool is_repeated = std::exchange(watch.error, status.text()) == status.text() && !is_new && !force;
  const NamedFile& file = file_of(part);
  if (status.ok())
    write_log(services_.log, LogLevel::kInfo, "reloaded a TLS file",
              {{"option", file.option}, {"path", file.path}});
  else if (!is_repeated)
    write_log(services_.log, LogLevel::kError, "cannot reload a TLS file; the previous contents stay in use",
              {{"error", watch.error}});
}

void Endpoint::warn_of_options() const {
  const auto warn = [this](const std::string& message) {
    write_log(services_.log, LogLevel::kWarn, message);
  };
  const std::string prefix = std::string("--") + options_.prefix();
  if (options_.auto_tls && !options_.is_self_signed())
    warn(prefix + "auto-tls is ignored, because " + prefix + "cert-file is given");
  if (options_.client_cert_auth && options_.ca.path.empty())
    warn(prefix + "client-cert-auth without " + prefix + "trusted-ca-file trusts every CA of the system");
  if (!options_.requires_client_cert() &&
      !(options_.crl.path.empty() && options_.allowed_cns.empty() && options_.allowed_hostnames.empty()))
    warn("revocation lists and allowed names do not restrict who connects without " + prefix +
         "client-cert-auth");
  for (const NamedFile* key : {&options_.key, &options_.dial_key}) {
    plugin::FileStat stat;
    if (!key->path.empty() && services_.files->stat(key->path.c_str(), &stat).ok() && (stat.mode & 06) != 0)
      write_log(services_.log, LogLevel::kWarn, "a private key is accessible to all users; run chmod o-rw",
                {{"option", key->option}, {"path", key->path}});
  }
}

// Daily, and again when a certificate enters its last 30 days, or its last quarter if that is shorter, or
// expires.
void Endpoint::warn_of_expiry() {
  const int64_t now = now_s();
  if (now < next_expiry_check_s_) return;
  next_expiry_check_s_ = now + kDay;
  for_each_first_expiry(*policy_->get(), [&](const NamedFile& file, const X509* certificate) {
    const int64_t begin = unix_seconds(X509_get0_notBefore(certificate));
    const int64_t end = unix_seconds(X509_get0_notAfter(certificate));
    const int64_t notice = end - std::min(kExpiryNotice, (end - begin) / 4);
    for (const int64_t moment : {notice, end})
      if (moment > now) next_expiry_check_s_ = std::min(next_expiry_check_s_, moment);
    if (now >= begin && now < notice) return;
    const char* message = now >= end    ? "a certificate has expired; replace the file"
                          : now < begin ? "a certificate is not valid yet; check the clock"
                                        : "a certificate expires soon; replace the file";
    write_log(services_.log, now >= end ? LogLevel::kError : LogLevel::kWarn, message,
              {{"option", file.option},
               {"path", file.path},
               {"subject", name_text(X509_get_subject_name(certificate))},
               {"not-after", x509::time_text(X509_get0_notAfter(certificate))}});
  });
}

void Endpoint::list(plugin::CertificateSink* sink) const {
  const std::shared_ptr<Policy> policy = policy_->get();
  if (!policy) return;
  for_each_first_expiry(*policy, [&](const NamedFile& file, const X509* certificate) {
    const std::string subject = name_text(X509_get_subject_name(certificate));
    plugin::CertificateInfo info;
    info.option = {file.option.data(), file.option.size()};
    info.path = {file.path.data(), file.path.size()};
    info.subject = {subject.data(), subject.size()};
    info.not_after_unix_s = unix_seconds(X509_get0_notAfter(certificate));
    sink->certificate(info);
  });
}

}  // namespace quorate::tls
