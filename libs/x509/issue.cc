#include "libs/x509/issue.h"

#include <algorithm>

namespace quorate::x509 {
namespace {

constexpr long kBackdateSeconds = -300;  // clocks differ a little

bool add_hosts(X509* certificate, const std::vector<std::string>& hosts) {
  if (hosts.empty()) return true;
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> names(GENERAL_NAMES_new());
  for (const std::string& host : hosts) {
    const Owned<ASN1_OCTET_STRING, ASN1_OCTET_STRING_free> ip(a2i_IPADDRESS(host.c_str()));
    GENERAL_NAME* name =
        a2i_GENERAL_NAME(nullptr, nullptr, nullptr, ip ? GEN_IPADD : GEN_DNS, host.c_str(), 0);
    if (name == nullptr || sk_GENERAL_NAME_push(names.get(), name) <= 0) return false;
  }
  return X509_add1_ext_i2d(certificate, NID_subject_alt_name, names.get(), 0, 0) == 1;
}

bool add_extensions(X509* made, X509* issuer, const Subject& subject) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, made, nullptr, nullptr, 0);
  const auto add = [&](int nid, const char* value) {
    const Owned<X509_EXTENSION, X509_EXTENSION_free> extension(
        X509V3_EXT_conf_nid(nullptr, &context, nid, value));
    return extension && X509_add_ext(made, extension.get(), -1) == 1;
  };
  const bool is_authority = made == issuer;
  return add(NID_basic_constraints, is_authority ? "critical,CA:TRUE" : "critical,CA:FALSE") &&
         add(NID_key_usage,
             is_authority ? "critical,digitalSignature,keyCertSign,cRLSign" : "critical,digitalSignature") &&
         add(NID_subject_key_identifier, "hash") &&
         (is_authority || add(NID_authority_key_identifier, "keyid")) &&
         (subject.usages.empty() || add(NID_ext_key_usage, subject.usages.c_str())) &&
         add_hosts(made, subject.hosts);
}

bool add_field(X509_NAME* name, const char* field, const std::string& text) {
  return text.empty() ||
         X509_NAME_add_entry_by_txt(name, field, MBSTRING_UTF8,
                                    reinterpret_cast<const unsigned char*>(text.c_str()), -1, -1, 0) == 1;
}

bool add_revoked(X509_CRL* list, const std::string& serial, int64_t time_s) {
  const Owned<ASN1_INTEGER, ASN1_INTEGER_free> number(s2i_ASN1_INTEGER(nullptr, ("0x" + serial).c_str()));
  const Owned<ASN1_TIME, ASN1_TIME_free> time(ASN1_TIME_set(nullptr, time_s));
  Owned<X509_REVOKED, X509_REVOKED_free> entry(X509_REVOKED_new());
  return number && time && entry && X509_REVOKED_set_serialNumber(entry.get(), number.get()) == 1 &&
         X509_REVOKED_set_revocationDate(entry.get(), time.get()) == 1 &&
         X509_CRL_add0_revoked(list, entry.release()) == 1;
}

}  // namespace

Key new_key() { return {EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"), EVP_PKEY_free}; }

Certificate issue(const Subject& subject, const Key& key, const Authority* issuer, int64_t now_s) {
  const Certificate owner(X509_new(), X509_free);
  const Owned<BIGNUM, BN_free> serial(BN_new());
  const Owned<X509_NAME, X509_NAME_free> name(X509_NAME_new());
  if (!key || !owner || !serial || !name) return nullptr;
  X509* made = owner.get();
  const Authority signer = issuer != nullptr ? *issuer : Authority{owner, key};
  const bool is_made = X509_set_version(made, X509_VERSION_3) == 1 &&
                       BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                       BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
                       add_field(name.get(), "O", issuer == nullptr ? "quorate" : "") &&
                       add_field(name.get(), "CN", subject.common_name) &&
                       X509_set_subject_name(made, name.get()) == 1 &&
                       X509_set_issuer_name(made, X509_get_subject_name(signer.certificate.get())) == 1 &&
                       X509_set_pubkey(made, key.get()) == 1 &&
                       ASN1_TIME_adj(X509_getm_notBefore(made), now_s, 0, kBackdateSeconds) != nullptr &&
                       ASN1_TIME_adj(X509_getm_notAfter(made), now_s, subject.days, 0) != nullptr &&
                       add_extensions(made, signer.certificate.get(), subject) &&
                       X509_sign(made, signer.key.get(), EVP_sha256()) > 0;
  return is_made ? owner : nullptr;
}

std::string make_revocation_list(const Authority& issuer, const std::map<std::string, int64_t>& revoked,
                                 int64_t now_s) {
  const Owned<X509_CRL, X509_CRL_free> list(X509_CRL_new());
  const Owned<ASN1_TIME, ASN1_TIME_free> now(ASN1_TIME_adj(nullptr, now_s, 0, kBackdateSeconds));
  const bool is_made =
      list && now &&
      X509_CRL_set_issuer_name(list.get(), X509_get_subject_name(issuer.certificate.get())) == 1 &&
      X509_CRL_set1_lastUpdate(list.get(), now.get()) == 1 &&
      X509_CRL_set1_nextUpdate(list.get(), X509_get0_notAfter(issuer.certificate.get())) == 1 &&
      std::ranges::all_of(revoked,
                          [&](const auto& one) { return add_revoked(list.get(), one.first, one.second); }) &&
      X509_CRL_sign(list.get(), issuer.key.get(), EVP_sha256()) > 0;
  return is_made ? to_pem(list.get()) : "";
}

bool make_self_signed(const std::vector<std::string>& hosts, int64_t now_s, uint64_t years,
                      std::string* cert_pem, std::string* key_pem) {
  constexpr uint64_t kMaxYears = 7000;  // a certificate's year has four digits
  const int days = static_cast<int>(std::min(years, kMaxYears) * 365);
  const Key key = new_key();
  const Certificate made = issue({"", hosts, "serverAuth,clientAuth", days}, key, nullptr, now_s);
  if (!made) return false;
  *cert_pem = to_pem(made.get());
  *key_pem = to_pem(key.get());
  return !cert_pem->empty() && !key_pem->empty();
}

}  // namespace quorate::x509
