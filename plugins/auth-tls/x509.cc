#include "x509.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

namespace quorate::tls {
namespace {

using plugin::Code;
using plugin::Status;
using Bio = Owned<BIO, BIO_free>;

Bio reader_of(const std::string& bytes) {
  ERR_clear_error();
  return Bio(BIO_new_mem_buf(bytes.data(), static_cast<int>(bytes.size())));
}

template <typename Print>
std::string printed(Print print) {
  const Bio bio(BIO_new(BIO_s_mem()));
  if (!bio || print(bio.get()) <= 0) return {};
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &data);
  return {data, static_cast<size_t>(size)};
}

// After a PEM reader has returned nothing: the file has ended, or is damaged.
Status end_of_pem(bool found_any, const std::string& what) {
  if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
    return Status(Code::kInvalid, "has a damaged or incomplete " + what + " (" + openssl_error() + ")");
  ERR_clear_error();
  return found_any ? Status() : Status(Code::kInvalid, "contains no " + what);
}

// Without it OpenSSL would ask at the terminal.
int no_password(char*, int, int, void*) { return -1; }

std::string hex_of(const ASN1_INTEGER* number) {
  return printed([&](BIO* bio) { return i2a_ASN1_INTEGER(bio, number); });
}

void add_serials(X509_CRL* list, Serials* out) {
  const STACK_OF(X509_REVOKED)* revoked = X509_CRL_get_REVOKED(list);
  for (int i = 0; i < sk_X509_REVOKED_num(revoked); ++i)
    out->insert(hex_of(X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(revoked, i))));
}

bool add_extension(X509* certificate, int nid, const char* value) {
  const Owned<X509_EXTENSION, X509_EXTENSION_free> extension(
      X509V3_EXT_conf_nid(nullptr, nullptr, nid, value));
  return extension && X509_add_ext(certificate, extension.get(), -1) == 1;
}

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

}  // namespace

Status parse_certificates(const std::string& pem, std::vector<Certificate>* out) {
  const Bio bio = reader_of(pem);
  while (X509* next = PEM_read_bio_X509(bio.get(), nullptr, no_password, nullptr))
    out->emplace_back(next, X509_free);
  return end_of_pem(!out->empty(), "certificate in PEM format");
}

Status parse_key(const std::string& pem, Key* out) {
  out->reset(PEM_read_bio_PrivateKey(reader_of(pem).get(), nullptr, no_password, nullptr), EVP_PKEY_free);
  ERR_clear_error();
  if (*out) return {};
  if (pem.find("ENCRYPTED") != std::string::npos)
    return Status(Code::kInvalid, "is encrypted; remove the passphrase with `openssl pkey`");
  return Status(Code::kInvalid, "contains no complete private key in PEM format");
}

Status parse_revocations(const std::string& bytes, Serials* out) {
  using List = Owned<X509_CRL, X509_CRL_free>;
  if (const List der{d2i_X509_CRL_bio(reader_of(bytes).get(), nullptr)}) {
    add_serials(der.get(), out);
    return {};
  }
  const Bio bio = reader_of(bytes);
  bool found = false;
  while (const List list{PEM_read_bio_X509_CRL(bio.get(), nullptr, no_password, nullptr)}) {
    add_serials(list.get(), out);
    found = true;
  }
  return end_of_pem(found, "revocation list in DER or PEM format");
}

bool make_self_signed(const std::vector<std::string>& hosts, int64_t now_s, uint64_t years,
                      std::string* cert_pem, std::string* key_pem) {
  constexpr uint64_t kMaxYears = 7000;  // a certificate's year has four digits
  const Owned<EVP_PKEY, EVP_PKEY_free> key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  const Owned<X509, X509_free> owner(X509_new());
  const Owned<BIGNUM, BN_free> serial(BN_new());
  X509* made = owner.get();
  if (!key || !owner || !serial) return false;
  X509_NAME* name = X509_get_subject_name(made);
  const auto* organization = reinterpret_cast<const unsigned char*>("quorate");
  const int days = static_cast<int>(std::min(years, kMaxYears) * 365);
  const bool is_made =
      X509_set_version(made, X509_VERSION_3) == 1 &&
      BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
      BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(made)) != nullptr &&
      X509_NAME_add_entry_by_txt(name, "O", MBSTRING_ASC, organization, -1, -1, 0) == 1 &&
      X509_set_issuer_name(made, name) == 1 && X509_set_pubkey(made, key.get()) == 1 &&
      ASN1_TIME_adj(X509_getm_notBefore(made), now_s, 0, -300) != nullptr &&  // clocks differ a little
      ASN1_TIME_adj(X509_getm_notAfter(made), now_s, days, 0) != nullptr &&
      add_extension(made, NID_basic_constraints, "critical,CA:TRUE") &&  // clients may give it as their CA
      add_extension(made, NID_key_usage, "critical,digitalSignature,keyCertSign") &&
      add_extension(made, NID_ext_key_usage, "serverAuth,clientAuth") && add_hosts(made, hosts) &&
      X509_sign(made, key.get(), EVP_sha256()) > 0;
  if (!is_made) return false;
  *cert_pem = printed([&](BIO* bio) { return PEM_write_bio_X509(bio, made); });
  *key_pem = printed([&](BIO* bio) {
    return PEM_write_bio_PrivateKey(bio, key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  });
  return !cert_pem->empty() && !key_pem->empty();
}

std::string serial_of(const X509* certificate) { return hex_of(X509_get0_serialNumber(certificate)); }

std::string name_text(const X509_NAME* name) {
  constexpr size_t kMaxLength = 200;
  return printed([&](BIO* bio) { return X509_NAME_print_ex(bio, name, 0, XN_FLAG_RFC2253); })
      .substr(0, kMaxLength);
}

std::string common_name(const X509* certificate) {
  const X509_NAME* subject = X509_get_subject_name(certificate);
  int last = -1;
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) last = at;
  if (last < 0) return {};
  unsigned char* utf8 = nullptr;
  const int size = ASN1_STRING_to_UTF8(&utf8, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, last)));
  if (size < 0) return {};
  std::string name(reinterpret_cast<const char*>(utf8), static_cast<size_t>(size));
  OPENSSL_free(utf8);
  return name;
}

int64_t unix_seconds(const ASN1_TIME* time) {
  const Owned<ASN1_TIME, ASN1_TIME_free> epoch(ASN1_TIME_set(nullptr, 0));
  int days = 0, seconds = 0;
  ASN1_TIME_diff(&days, &seconds, epoch.get(), time);
  return int64_t{days} * 86400 + seconds;
}

std::string time_text(const ASN1_TIME* time) {
  return printed([&](BIO* bio) { return ASN1_TIME_print_ex(bio, time, ASN1_DTFLGS_ISO8601); });
}

bool covers_host(X509* certificate, const std::string& host) {
  constexpr int kNotAnAddress = -2;
  const int as_ip = X509_check_ip_asc(certificate, host.substr(0, host.find('%')).c_str(), 0);
  if (as_ip != kNotAnAddress) return as_ip == 1;
  const size_t size = host.size() - (host.ends_with('.') ? 1 : 0);
  // OpenSSL would take a leading dot for "any subdomain".
  return size != 0 && host[0] != '.' &&
         X509_check_host(certificate, host.data(), size,
                         X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS,
                         nullptr) == 1;
}

AlternativeNames alternative_names(const X509* certificate) {
  const Owned<GENERAL_NAMES, GENERAL_NAMES_free> all(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  AlternativeNames names;
  for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(all.get(), i);
    if (name->type == GEN_IPADD) names.has_ip = true;
    if (name->type == GEN_DNS)
      names.dns.emplace_back(reinterpret_cast<const char*>(ASN1_STRING_get0_data(name->d.dNSName)),
                             static_cast<size_t>(ASN1_STRING_length(name->d.dNSName)));
  }
  return names;
}

std::string openssl_error() {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "unknown OpenSSL error";
}

}  // namespace quorate::tls
