// When certificates need renewal, and how they are related. [thread-safe]
#pragma once

#include <algorithm>
#include <span>

#include "libs/x509/certificate.h"

namespace quorate::tls {

using CertificateSpan = std::span<const x509::Certificate>;

// In Unix seconds.
struct Lifetime {
  static constexpr int64_t kLongestNotice = int64_t{14} * 86400;

  int64_t begin = 0, end = 0;
  int64_t others_due =
      INT64_MAX;  // of the certificates beside it, which may be due first and still end later

  // Renewal is due for the last quarter, but for no longer than kLongestNotice.
  int64_t due() const { return std::min(others_due, end - std::min(kLongestNotice, (end - begin) / 4)); }
  bool is_short() const { return end - begin <= kLongestNotice; }
};

Lifetime lifetime_of(const x509::Certificate& certificate);
// That of the certificate which ends first. REQUIRES: `chain` is not empty.
Lifetime lifetime_of(CertificateSpan chain);
// That of `authority`, or of a later certificate in `bundle` with the same name and key.
Lifetime renewed_lifetime(const x509::Certificate& authority, CertificateSpan bundle);
// That of the first CA to end. An expired or short-lived CA is left out if it has a successor, which is a
// valid CA that began no earlier and ends later, unless it has signed one of `own` that outlives it.
// REQUIRES: `bundle` is not empty.
Lifetime lifetime_of_bundle(CertificateSpan bundle, CertificateSpan own, int64_t now_s);

bool has_signed(const x509::Certificate& issuer, const x509::Certificate& certificate);
// 16 hexadecimal digits of the SHA-256.
std::string short_digest(std::string_view bytes);
std::string key_id_of(const x509::Certificate& certificate);

}  // namespace quorate::tls
