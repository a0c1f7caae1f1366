#include "tools/ctl/setup/authorities.h"

#include "libs/x509/pem.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/setup/files.h"

namespace quorate::ctl::setup {
namespace {

constexpr int kAuthorityDays = 20 * 365;

template <typename T>
T made(T result) {
  if (result == T()) throw Failure(kError, "cannot make a certificate: " + x509::openssl_error());
  return result;
}

}  // namespace

std::string pem_of(const x509::Key& key) { return made(x509::to_pem(key.get())); }

void Authorities::read(const std::string& name) {
  const x509::Key key = read_key(folder_ / (name + ".key"));
  std::vector<x509::Certificate> chain;
  read_file(folder_ / (name + ".crt"), [&](const std::string& pem) {
    const std::string error = x509::parse_certificates(pem, x509::FileKind::kChain, &chain);
    return !error.empty() || x509::is_key_of(chain[0].get(), key.get()) ? error : "it does not match its key";
  });
  loaded_[name] = {chain[0], key};
}

void Authorities::load() {
  for (const std::string& ca : record_.cas())
    for (int i = 1; i <= record_.generations(ca).newest; ++i) read(generation_name(ca, i));
}

void Authorities::make_missing() {
  for (const std::string& ca : record_.cas()) {
    const std::string name = generation_name(ca, record_.generations(ca).newest);
    if (loaded_.contains(name)) continue;
    if (!std::filesystem::exists(folder_ / (name + ".crt"))) {
      const x509::Key key = x509::new_key();
      const x509::Certificate certificate =
          made(x509::issue({name + " " + record_.token, {}, "", kAuthorityDays}, key, nullptr, now_s_));
      write_files(folder_, {{name + ".key", pem_of(key)}});  // first, so that a certificate has its key
      write_files(folder_, {{name + ".crt", made(x509::to_pem(certificate.get()))}});
    }
    read(name);
  }
}

std::string Authorities::issue(const std::string& ca, const x509::Subject& subject, const x509::Key& key,
                               Holder& holder) {
  const std::string name = generation_name(ca, record_.generations(ca).issuing);
  const x509::Authority& issuer = loaded_.at(name);
  const x509::Certificate certificate = made(x509::issue(subject, key, &issuer, now_s_));
  holder.serials[name].push_back(made(x509::serial_of(certificate.get())));
  const ASN1_TIME* end = X509_get0_notAfter(issuer.certificate.get());
  if (x509::unix_seconds(end) < x509::unix_seconds(X509_get0_notAfter(certificate.get())))
    warnings_.insert("the new certificates work only until " + x509::time_text(end) + ", the end of ca/" +
                     name + ".crt; replace that CA with --change-ca");
  return made(x509::to_pem(certificate.get()));
}

std::string Authorities::bundle(const std::string& ca, const std::string& old_bundle) const {
  std::vector<x509::Certificate> certificates;
  (void)x509::parse_certificates(old_bundle, x509::FileKind::kBundle, &certificates);  // it may be empty
  const Generations generations = record_.generations(ca);
  for (int i = 1; i <= generations.newest; ++i) {
    const x509::Authority& own = loaded_.at(generation_name(ca, i));
    std::erase_if(certificates,
                  [&](const x509::Certificate& one) { return x509::is_key_of(one.get(), own.key.get()); });
    if (i >= generations.oldest) certificates.push_back(own.certificate);
  }
  std::string text;
  for (const x509::Certificate& one : certificates) text += made(x509::to_pem(one.get()));
  return text;
}

// One file serves both ports of all clusters. A retired CA keeps its list: a member may still trust it.
std::string Authorities::revocation_lists() const {
  std::string text;
  for (const auto& [name, authority] : loaded_) {
    std::map<std::string, int64_t> revoked;
    for (const Holder& holder : record_.holders) {
      if (holder.revoked_at == 0 || !holder.serials.contains(name)) continue;
      for (const std::string& serial : holder.serials.at(name)) revoked[serial] = holder.revoked_at;
    }
    text += made(x509::make_revocation_list(authority, revoked, now_s_));
  }
  return text;
}

}  // namespace quorate::ctl::setup
