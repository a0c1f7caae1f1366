#include "identity.h"

#include <algorithm>
#include <list>

#include "libs/x509/names.h"

namespace quorate::tls {
namespace {

using Texts = plugin::View<plugin::ByteView>;

class VerifiedCertificate final : public plugin::Counted<plugin::ClientCertificate> {
 public:
  VerifiedCertificate(std::vector<x509::Certificate> chain, TrustedNames trusted)
      : chain_(std::move(chain)), trusted_(trusted) {}

  const plugin::ClientCertificateInfo& info() noexcept override {
    if (!kept_.empty()) return info_;
    const X509* leaf = chain_[0].get();
    x509::Names names = x509::alternative_names(leaf);
    std::vector<std::string> encoded;
    for (const x509::Certificate& certificate : chain_) {
      std::string& der = encoded.emplace_back(std::max(0, i2d_X509(certificate.get(), nullptr)), '\0');
      auto* into = reinterpret_cast<unsigned char*>(der.data());
      if (!der.empty()) i2d_X509(certificate.get(), &into);
    }
    info_ = {.subject = keep({x509::name_text(X509_get_subject_name(leaf), SIZE_MAX)})[0],
             .common_name = keep({x509::common_name(leaf)})[0],
             .organizations = keep(x509::subject_values(leaf, NID_organizationName)),
             .organizational_units = keep(x509::subject_values(leaf, NID_organizationalUnitName)),
             .uris = keep(std::move(names.uris)),
             .dns_names = keep(std::move(names.dns)),
             .emails = keep(std::move(names.emails)),
             .ip_addresses = keep(std::move(names.ips)),
             .chain = keep(std::move(encoded))};
    if (!trusted_.uris) info_.uris = {};
    if (!trusted_.others) info_ = {.subject = info_.subject, .uris = info_.uris, .chain = info_.chain};
    return info_;
  }

 private:
  Texts keep(std::vector<std::string> given) {
    auto& [texts, views] = kept_.emplace_back();
    texts = std::move(given);
    for (const std::string& text : texts) views.emplace_back(text.data(), text.size());
    return {views.data(), views.size()};
  }

  const std::vector<x509::Certificate> chain_;
  const TrustedNames trusted_;
  std::list<std::pair<std::vector<std::string>, std::vector<plugin::ByteView>>> kept_;
  plugin::ClientCertificateInfo info_;
};

// Without a scheme it could be a user's name, and with dot segments it could leave a rule's prefix.
bool is_plain_uri(std::string_view uri) {
  return uri.find(':') != uri.npos && uri.find("/../") == uri.npos && !uri.ends_with("/..");
}

Texts values_of(const plugin::ClientCertificateInfo& certificate, const std::string& field) {
  if (field == "o") return certificate.organizations;
  if (field == "ou") return certificate.organizational_units;
  if (field == "dns") return certificate.dns_names;
  if (field == "uri")
    return certificate.uris.size == 1 &&
                   is_plain_uri({certificate.uris.data[0].chars(), certificate.uris.data[0].size})
               ? certificate.uris
               : Texts();
  return {&certificate.common_name, certificate.common_name.empty() ? 0u : 1u};
}

}  // namespace

plugin::Ref<plugin::ClientCertificate> make_client_certificate(std::vector<x509::Certificate> chain,
                                                               TrustedNames trusted) {
  return plugin::make<VerifiedCertificate>(std::move(chain), trusted);
}

std::string user_of(const X509* certificate, TrustedNames trusted, const std::vector<std::string>& sources) {
  for (const std::string& source : sources) {
    if (source != "uri" && !trusted.others) continue;
    if (source == "cn") {
      if (std::string name = x509::common_name(certificate); !name.empty()) return name;
      continue;
    }
    const x509::Names names = x509::alternative_names(certificate);
    const std::vector<std::string>& listed = source == "uri" ? names.uris : names.dns;
    if (listed.empty()) continue;
    if (source == "uri" && !trusted.uris) return {};
    // SPIFFE allows one URI. Of several, the issuer may have checked only one.
    const bool is_ambiguous = (source == "uri" && (listed.size() > 1 || !is_plain_uri(listed[0]))) ||
                              listed[0].find('\0') != std::string::npos;
    return is_ambiguous ? std::string() : listed[0];
  }
  return {};
}

std::vector<plugin::ByteView> roles_of(const plugin::ClientCertificateInfo& certificate,
                                       const RoleRules& rules) {
  const auto matches = [&](const RoleRule& rule) {
    return std::ranges::any_of(values_of(certificate, rule.field), [&](plugin::ByteView bytes) {
      const std::string_view value(bytes.chars(), bytes.size);
      return rule.is_prefix ? value.starts_with(rule.value) : value == rule.value;
    });
  };
  std::vector<plugin::ByteView> roles;
  for (const auto& [role, own] : rules)
    if (std::ranges::any_of(own, matches)) roles.emplace_back(role.data(), role.size());
  return roles;
}

}  // namespace quorate::tls
