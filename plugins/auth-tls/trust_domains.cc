#include "trust_domains.h"

#include <algorithm>
#include <optional>

#include "libs/x509/names.h"

namespace quorate::tls {
namespace {

struct SpiffeId {
  std::string domain;
  bool has_path;  // a workload's ID has one, and a root's has none
};

std::optional<SpiffeId> parse_spiffe_id(std::string uri) {
  constexpr std::string_view kScheme = "spiffe://";
  for (char& c : uri) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  if (!uri.starts_with(kScheme)) return std::nullopt;
  const size_t path = std::min(uri.find('/', kScheme.size()), uri.size());
  return SpiffeId{uri.substr(kScheme.size(), path - kScheme.size()), path + 1 < uri.size()};
}

std::set<std::string> domains_of(const X509* root) {
  std::set<std::string> domains;
  for (const std::string& uri : x509::alternative_names(root).uris)
    if (const auto id = parse_spiffe_id(uri); id && !id->has_path) domains.insert(id->domain);
  return domains;
}

bool is_signing_certificate(X509* certificate) {
  const uint32_t flags = X509_get_extension_flags(certificate);
  const uint32_t usage = (flags & EXFLAG_KUSAGE) != 0 ? X509_get_key_usage(certificate) : 0;
  return (flags & EXFLAG_CA) != 0 || (usage & (KU_KEY_CERT_SIGN | KU_CRL_SIGN)) != 0;
}

}  // namespace

TrustDomains::TrustDomains(const std::vector<x509::Certificate>& roots, bool has_uri_users)
    : has_uri_users_(has_uri_users) {
  for (const x509::Certificate& root : roots) {
    std::set<std::string> named = domains_of(root.get());
    has_plain_root_ = has_plain_root_ || named.empty();
    domains_.merge(named);
  }
}

TrustedNames TrustDomains::trusted_names(const std::vector<x509::Certificate>& chain) const {
  if (domains_.empty()) return {};
  X509* leaf = chain.front().get();
  const std::set<std::string> root_domains = domains_of(chain.back().get());
  if (root_domains.empty()) return {};
  const bool trusts_others = !allows_only_ids();
  const auto is_trusted = [&](const std::string& uri) {
    const std::optional<SpiffeId> id = parse_spiffe_id(uri);
    if (!id) return trusts_others;
    return root_domains.contains(id->domain) && id->has_path && !is_signing_certificate(leaf);
  };
  return {.uris = std::ranges::all_of(x509::alternative_names(leaf).uris, is_trusted),
          .others = trusts_others};
}

}  // namespace quorate::tls
