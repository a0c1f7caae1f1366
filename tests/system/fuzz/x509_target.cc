// An input is the content of a PEM file, or a chain of DER certificates with the leaf first. A chain is
// judged as it came, and again after it was signed anew, so that mutations reach the checks behind the
// signature.
#include <gtest/gtest.h>
#include <openssl/err.h>

#include "libs/x509/chain.h"
#include "libs/x509/names.h"
#include "libs/x509/pem.h"
#include "support/tls/pki.h"
#include "system/fuzz/target.h"

#if defined(__SANITIZE_ADDRESS__)
#define QUORATE_CHECKS_LEAKS
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define QUORATE_CHECKS_LEAKS
#endif
#endif
#ifdef QUORATE_CHECKS_LEAKS
#include <sanitizer/lsan_interface.h>
#endif

namespace quorate::fuzz::certificates {
namespace {

using test::Credential;
using x509::Certificate;

constexpr time_t kNow = 1'800'000'000;
constexpr size_t kMaxChain = 4;

// Ed25519 signs without randomness, so a finding can be repeated.
x509::Key fixed_key(uint8_t number) {
  const uint8_t secret[32] = {number};
  return {EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nullptr, secret, sizeof secret), EVP_PKEY_free};
}

Credential make(test::CertificateSpec spec, uint8_t key, const Credential* issuer) {
  spec.key = fixed_key(key);
  spec.digest = nullptr;
  spec.edit = [](X509* certificate) {
    ASN1_INTEGER_set(X509_get_serialNumber(certificate), 7);
    ASN1_TIME_set(X509_getm_notBefore(certificate), kNow - 1000);
    ASN1_TIME_set(X509_getm_notAfter(certificate), kNow + 1000);
  };
  return Credential::make(spec, issuer);
}

Credential make_root(uint8_t key) { return make({.common_name = "root", .is_ca = true}, key, nullptr); }

std::string to_der(const X509* certificate) {
  std::string der(std::max(0, i2d_X509(certificate, nullptr)), '\0');
  auto* at = reinterpret_cast<uint8_t*>(der.data());
  if (!der.empty()) i2d_X509(certificate, &at);
  return der;
}

std::vector<Certificate> from_der(std::string_view der) {
  std::vector<Certificate> chain;
  const auto* at = reinterpret_cast<const uint8_t*>(der.data());
  for (const uint8_t* end = at + der.size(); at != end && chain.size() < kMaxChain;) {
    X509* certificate = d2i_X509(nullptr, &at, end - at);
    if (certificate == nullptr) break;
    chain.emplace_back(certificate, X509_free);
  }
  return chain;
}

// No seed is signed with the key of this root.
const Credential& trusted_root() {
  static const Credential root = make_root(1);
  return root;
}

// OpenSSL 3.0's X509_policy_check does not free the constraints of a certificate that names no policy.
[[maybe_unused]] bool leaks_in_openssl(const Certificate& certificate) {
  return X509_get_ext_by_NID(certificate.get(), NID_policy_constraints, -1) >= 0 &&
         X509_get_ext_by_NID(certificate.get(), NID_certificate_policies, -1) < 0;
}

bool is_accepted(const std::vector<Certificate>& chain) {
#ifdef QUORATE_CHECKS_LEAKS
  std::optional<__lsan::ScopedDisabler> ignore_leaks;
  if (std::ranges::any_of(chain, leaks_in_openssl)) ignore_leaks.emplace();
#endif
  std::vector<X509*> presented;
  presented.reserve(chain.size());
  for (const Certificate& certificate : chain) presented.push_back(certificate.get());
  const auto rejection =
      x509::Verifier({trusted_root().certificate}, "the file").verify(presented, x509::Usage::kClient, kNow);
  if (!rejection) return true;
  EXPECT_TRUE(std::ranges::all_of(rejection->text, [](char c) { return c >= ' ' && c <= '~'; }))
      << rejection->text;
  return false;
}

// The last one by the root, and the others with the key of the seeds' intermediates.
std::vector<Certificate> signed_anew(const std::vector<Certificate>& chain) {
  static const x509::Key intermediate_key = fixed_key(3);
  std::string der;
  for (const Certificate& certificate : chain) {
    X509_sign(certificate.get(), (certificate == chain.back() ? trusted_root().key : intermediate_key).get(),
              nullptr);
    der += to_der(certificate.get());
  }
  return from_der(der);
}

std::vector<std::string> seeds() {
  const Credential root = make_root(2);
  std::vector<std::string> all = {"text\r\n" + root.cert_pem + root.key_pem,
                                  "-----BEGIN X509 CRL-----\nA: b\n\nMAA=\n-----END X509 CRL-----\n"};
  for (const char* extension :
       {"basicConstraints=critical,CA:TRUE,pathlen:0", "policyConstraints=requireExplicitPolicy:3",
        "policyMappings=1.2.3:1.2.4", "crlDistributionPoints=URI:http://a.test/crl",
        "nameConstraints=permitted;DNS:a.test,permitted;email:a.test,permitted;URI:.a.test",
        "nameConstraints=excluded;DNS:b.test,excluded;IP:10.0.0.0/255.0.0.0,excluded;email:x@b.test"}) {
    const Credential middle =
        make({.common_name = "middle", .names = "", .is_ca = true, .extensions = {extension}}, 3, &root);
    const Credential leaf =
        make({.names = "DNS:*.a.test,IP:127.0.0.1,IP:::1,email:me@a.test,URI:https://u@www.a.test:1/p?q"}, 4,
             &middle);
    all.push_back(to_der(leaf.certificate.get()) + to_der(middle.certificate.get()));
    EXPECT_TRUE(is_accepted(signed_anew(from_der(all.back())))) << extension;
  }
  return all;
}

void read_as_file(std::string_view input) {
  for (const x509::FileKind kind : {x509::FileKind::kChain, x509::FileKind::kBundle}) {
    std::vector<Certificate> found;
    const std::string error = x509::parse_certificates(input, kind, &found);
    EXPECT_TRUE(!error.empty() || !found.empty());
  }
  x509::Key key;
  const std::string error = x509::parse_key(input, &key);
  EXPECT_TRUE(!error.empty() || key != nullptr);
  x509::Serials serials;
  x509::parse_revocations(input, &serials);
}

void run(std::string_view input) {
  ERR_clear_error();
  std::vector<Certificate> chain = from_der(input);
  if (chain.empty()) return read_as_file(input);
  EXPECT_FALSE(is_accepted(chain));
  chain = signed_anew(chain);
  if (chain.empty() || !is_accepted(chain)) return;
  const X509* leaf = chain[0].get();
  EXPECT_LE(ASN1_TIME_cmp_time_t(X509_get0_notBefore(leaf), kNow), 0);
  EXPECT_GE(ASN1_TIME_cmp_time_t(X509_get0_notAfter(leaf), kNow), 0);
  const x509::Names names = x509::alternative_names(leaf);
  EXPECT_TRUE(!x509::covers_host(leaf, "www.a.test") || !names.dns.empty()) << x509::describe(leaf);
  EXPECT_TRUE(!x509::covers_host(leaf, x509::common_name(leaf)) || !names.empty());
  EXPECT_FALSE(x509::serial_of(leaf).empty());
}

const Target kTarget{"x509", seeds, run, 1'000};
const Registered kRegistered(&kTarget);

}  // namespace
}  // namespace quorate::fuzz::certificates
