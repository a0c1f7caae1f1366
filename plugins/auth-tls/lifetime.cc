#include "lifetime.h"

#include <openssl/err.h>
#include <openssl/sha.h>

namespace quorate::tls {
namespace {

std::string_view subject_of(const x509::Certificate& certificate) {
  return x509::der_of(X509_get_subject_name(certificate.get()));
}

std::string_view public_key_of(const x509::Certificate& certificate) {
  return x509::bytes_of(X509_get0_pubkey_bitstr(certificate.get()));
}

Lifetime first_to_end(const std::vector<Lifetime>& lifetimes) {
  Lifetime first = std::ranges::min(lifetimes, {}, &Lifetime::end);
  first.others_due = std::ranges::min(lifetimes, {}, &Lifetime::due).due();
  return first;
}

}  // namespace

Lifetime lifetime_of(const x509::Certificate& certificate) {
  return {x509::unix_seconds(X509_get0_notBefore(certificate.get())),
          x509::unix_seconds(X509_get0_notAfter(certificate.get()))};
}

Lifetime lifetime_of(CertificateSpan chain) {
  std::vector<Lifetime> all;
  for (const x509::Certificate& certificate : chain) all.push_back(lifetime_of(certificate));
  return first_to_end(all);
}

Lifetime renewed_lifetime(const x509::Certificate& authority, CertificateSpan bundle) {
  Lifetime last = lifetime_of(authority);
  for (const x509::Certificate& other : bundle) {
    if (public_key_of(other) == public_key_of(authority) && subject_of(other) == subject_of(authority))
      last = std::ranges::max(last, lifetime_of(other), {}, &Lifetime::end);
  }
  return last;
}

Lifetime lifetime_of_bundle(CertificateSpan bundle, CertificateSpan own, int64_t now_s) {
  std::vector<Lifetime> all, needed;
  for (const x509::Certificate& authority : bundle) all.push_back(renewed_lifetime(authority, bundle));
  for (size_t i = 0; i < all.size(); ++i) {
    const auto succeeds = [&](const Lifetime& other) {
      return other.begin <= now_s && other.end > std::max(all[i].end, now_s) && other.begin >= all[i].begin;
    };
    const auto depends = [&](const x509::Certificate& certificate) {
      return lifetime_of(certificate).end > all[i].end && has_signed(bundle[i], certificate);
    };
    // A newer CA may be an unrelated one.
    const bool may_be_in_use = all[i].end >= now_s && !all[i].is_short();
    if (may_be_in_use || std::ranges::none_of(all, succeeds) || std::ranges::any_of(own, depends))
      needed.push_back(all[i]);
  }
  return first_to_end(needed);  // the last to end has no successor
}

bool has_signed(const x509::Certificate& issuer, const x509::Certificate& certificate) {
  if (subject_of(issuer) != x509::der_of(X509_get_issuer_name(certificate.get()))) return false;
  const bool is_signed = X509_verify(certificate.get(), X509_get0_pubkey(issuer.get())) == 1;
  ERR_clear_error();
  return is_signed;
}

std::string short_digest(std::string_view bytes) {
  constexpr char kDigits[] = "0123456789abcdef";
  unsigned char digest[SHA256_DIGEST_LENGTH] = {};
  SHA256(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest);
  std::string text;
  for (const unsigned char byte : std::span(digest, 8)) text += {kDigits[byte >> 4], kDigits[byte & 15]};
  return text;
}

std::string key_id_of(const x509::Certificate& certificate) {
  return short_digest(public_key_of(certificate));
}

}  // namespace quorate::tls
