#include "libs/x509/profile.h"

#include <openssl/core_names.h>

#include <algorithm>
#include <set>

#include "libs/x509/names.h"

namespace quorate::x509 {
namespace {

constexpr int kMinRsaBits = 2048;  // Go takes 1,024
constexpr int kMaxRsaBits = 8192;
constexpr int kMaxExponentBits = 31;
constexpr int kKeyUsageBits = 9, kCertSignBit = 5;

bool is_one_of(int value, std::initializer_list<int> values) {
  return std::ranges::find(values, value) != values.end();
}

int extension_count(const X509* certificate) {
  return X509_get_version(certificate) == X509_VERSION_3 ? X509_get_ext_count(certificate) : 0;
}

std::string oid_text(const ASN1_OBJECT* oid) {
  char text[128] = "";
  OBJ_obj2txt(text, sizeof text, oid, 0);
  return text;
}

bool may_be_critical(int nid) {
  return is_one_of(nid, {NID_key_usage, NID_basic_constraints, NID_subject_alt_name, NID_name_constraints,
                         NID_crl_distribution_points, NID_policy_constraints, NID_ext_key_usage,
                         NID_certificate_policies, NID_policy_mappings, NID_inhibit_any_policy});
}

bool must_not_be_critical(int nid) {
  return is_one_of(nid, {NID_authority_key_identifier, NID_subject_key_identifier, NID_info_access});
}

// REQUIRES: one of the two functions above knows the extension.
bool can_decode(const X509* certificate, int index) {
  auto* extension = X509_get_ext(certificate, index);  // const from OpenSSL 4 on
  void* value = X509V3_EXT_d2i(extension);
  if (value == nullptr) return false;
  ASN1_item_free(static_cast<ASN1_VALUE*>(value), ASN1_ITEM_ptr(X509V3_EXT_get(extension)->it));
  return true;
}

std::string find_malformed_extension(const X509* certificate) {
  std::set<std::string_view> seen;
  for (int i = 0; i < extension_count(certificate); ++i) {
    auto* extension = X509_get_ext(certificate, i);
    const ASN1_OBJECT* oid = X509_EXTENSION_get_object(extension);
    const int nid = OBJ_obj2nid(oid);
    if (!seen.emplace(reinterpret_cast<const char*>(OBJ_get0_data(oid)), OBJ_length(oid)).second)
      return "has the extension '" + oid_text(oid) + "' twice";
    if (must_not_be_critical(nid) && X509_EXTENSION_get_critical(extension) != 0)
      return "marks the extension '" + oid_text(oid) + "' as critical";
    if ((may_be_critical(nid) || must_not_be_critical(nid)) && !can_decode(certificate, i))
      return "has a malformed extension '" + oid_text(oid) + "'";
  }
  if (!is_well_formed(alternative_names(certificate))) return "has a malformed subject alternative name";
  if (!is_well_formed(name_constraints(certificate))) return "has a malformed name constraint";
  const auto basic = extension<BASIC_CONSTRAINTS, BASIC_CONSTRAINTS_free>(certificate, NID_basic_constraints);
  if (basic && basic->pathlen != nullptr && ASN1_INTEGER_get(basic->pathlen) < 0)
    return "has a malformed path length";
  return "";
}

// OpenSSL has already checked UTF-8 and BMP strings.
bool is_well_formed(const ASN1_STRING* value) {
  const std::string_view text = bytes_of(value);
  switch (ASN1_STRING_type(value)) {
    case V_ASN1_PRINTABLESTRING:
      return text.find_first_not_of(
                 "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789 '()+,-./:=?*&") == text.npos;
    case V_ASN1_NUMERICSTRING:
      return text.find_first_not_of("0123456789 ") == text.npos;
    case V_ASN1_IA5STRING:
      return std::ranges::all_of(text, [](char c) { return static_cast<unsigned char>(c) < 0x80; });
    default:
      return is_one_of(ASN1_STRING_type(value), {V_ASN1_UTF8STRING, V_ASN1_T61STRING, V_ASN1_BMPSTRING});
  }
}

bool is_well_formed(const X509_NAME* name) {
  for (int i = 0; i < X509_NAME_entry_count(name); ++i)
    if (!is_well_formed(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, i)))) return false;
  return true;
}

std::string find_malformed_key(const X509* certificate) {
  ASN1_OBJECT* type = nullptr;
  const unsigned char* bytes = nullptr;
  int size = 0, parameter_type = 0;
  X509_ALGOR* algorithm = nullptr;
  const void* parameter = nullptr;
  X509_PUBKEY_get0_param(&type, &bytes, &size, &algorithm, X509_get_X509_PUBKEY(certificate));
  X509_ALGOR_get0(nullptr, &parameter_type, &parameter, algorithm);
  if (OBJ_obj2nid(type) == NID_rsaEncryption && parameter_type != V_ASN1_NULL)
    return "has a malformed RSA key";
  if (OBJ_obj2nid(type) != NID_X9_62_id_ecPublicKey) return "";
  if (parameter_type != V_ASN1_OBJECT ||
      !is_one_of(OBJ_obj2nid(static_cast<const ASN1_OBJECT*>(parameter)),
                 {NID_secp224r1, NID_X9_62_prime256v1, NID_secp384r1, NID_secp521r1}))
    return "has a key on an unsupported curve; use the named curve P-256, P-384 or P-521";
  return size > 0 && bytes[0] == POINT_CONVERSION_UNCOMPRESSED ? "" : "has a key in compressed form";
}

}  // namespace

std::string find_malformation(const X509* certificate) {
  if (X509_get_version(certificate) < X509_VERSION_1 || X509_get_version(certificate) > X509_VERSION_3)
    return "has an unknown version";
  if (ASN1_STRING_type(X509_get0_serialNumber(certificate)) == V_ASN1_NEG_INTEGER)
    return "has a negative serial number";
  if (ASN1_TIME_check(X509_get0_notBefore(certificate)) != 1 ||
      ASN1_TIME_check(X509_get0_notAfter(certificate)) != 1)
    return "has a malformed date";
  if (!is_well_formed(X509_get_subject_name(certificate)) ||
      !is_well_formed(X509_get_issuer_name(certificate)))
    return "has a subject or issuer with characters that their string type does not allow";
  const std::string problem = find_malformed_key(certificate);
  return problem.empty() ? find_malformed_extension(certificate) : problem;
}

std::string find_unknown_critical_extension(const X509* certificate) {
  for (int i = 0; i < extension_count(certificate); ++i) {
    auto* extension = X509_get_ext(certificate, i);
    if (X509_EXTENSION_get_critical(extension) == 0) continue;
    const ASN1_OBJECT* oid = X509_EXTENSION_get_object(extension);
    bool is_known = may_be_critical(OBJ_obj2nid(oid));
    if (OBJ_obj2nid(oid) == NID_subject_alt_name) is_known = !alternative_names(certificate).empty();
    if (OBJ_obj2nid(oid) == NID_name_constraints) {
      const NameConstraints constraints = name_constraints(certificate);
      is_known = !constraints.permitted.has_other_kind && !constraints.excluded.has_other_kind;
    }
    if (!is_known) return "has an unsupported critical extension '" + oid_text(oid) + "'";
  }
  return "";
}

std::string find_key_problem(const X509* certificate) {
  const EVP_PKEY* key = X509_get0_pubkey(certificate);
  if (key == nullptr || !is_one_of(EVP_PKEY_get_base_id(key), {EVP_PKEY_RSA, EVP_PKEY_EC, EVP_PKEY_ED25519}))
    return "has an unsupported kind of key; use ECDSA, RSA or Ed25519";
  if (EVP_PKEY_get_base_id(key) != EVP_PKEY_RSA) return "";
  if (const int bits = EVP_PKEY_get_bits(key); bits < kMinRsaBits || bits > kMaxRsaBits)
    return "has an RSA key of " + std::to_string(bits) + " bits; use 2048 to 8192";
  BIGNUM* exponent = nullptr;
  EVP_PKEY_get_bn_param(key, OSSL_PKEY_PARAM_RSA_E, &exponent);
  const Owned<BIGNUM, BN_free> owner(exponent);
  if (!owner || BN_is_odd(exponent) == 0 || BN_is_one(exponent) != 0 ||
      BN_num_bits(exponent) > kMaxExponentBits)
    return "has an RSA key with an unsupported exponent; use 65537";
  return "";
}

std::string find_signature_problem(X509* certificate) {
  const int algorithm = X509_get_signature_nid(certificate);
  if (is_one_of(algorithm,
                {NID_sha256WithRSAEncryption, NID_sha384WithRSAEncryption, NID_sha512WithRSAEncryption,
                 NID_ecdsa_with_SHA256, NID_ecdsa_with_SHA384, NID_ecdsa_with_SHA512, NID_ED25519}))
    return "";
  // X509_SIG_INFO_TLS: SHA-256, SHA-384 or SHA-512 throughout, and a salt as long as the hash.
  uint32_t flags = 0;
  if (algorithm == NID_rsassaPss &&
      X509_get_signature_info(certificate, nullptr, nullptr, nullptr, &flags) == 1 &&
      (flags & X509_SIG_INFO_TLS) != 0)
    return "";
  return "is signed with the weak or unsupported algorithm '" +
         oid_text(X509_get0_tbs_sigalg(certificate)->algorithm) + "'; reissue it with SHA-256";
}

std::string find_issuer_problem(const X509* certificate, bool is_trust_anchor, size_t intermediates) {
  const auto basic = extension<BASIC_CONSTRAINTS, BASIC_CONSTRAINTS_free>(certificate, NID_basic_constraints);
  const bool is_old_root = is_trust_anchor && X509_get_version(certificate) != X509_VERSION_3;
  if (!is_old_root && (!basic || basic->ca == 0))
    return "is not a CA: it needs basicConstraints=CA:TRUE to issue certificates";
  if (basic && basic->pathlen != nullptr &&
      static_cast<long>(intermediates) > ASN1_INTEGER_get(basic->pathlen))
    return "has more intermediate certificates below it than its path length allows";
  const auto usage = extension<ASN1_BIT_STRING, ASN1_BIT_STRING_free>(certificate, NID_key_usage);
  if (!usage || ASN1_BIT_STRING_get_bit(usage.get(), kCertSignBit) != 0) return "";
  for (int bit = 0; bit < kKeyUsageBits; ++bit)
    if (ASN1_BIT_STRING_get_bit(usage.get(), bit) != 0)
      return "has the wrong key usage: it needs keyCertSign to issue certificates";
  return "";
}

bool allows_usage(const X509* certificate, int usage) {
  const auto listed = extension<EXTENDED_KEY_USAGE, EXTENDED_KEY_USAGE_free>(certificate, NID_ext_key_usage);
  const int count = sk_ASN1_OBJECT_num(listed.get());
  for (int i = 0; i < count; ++i)
    if (is_one_of(OBJ_obj2nid(sk_ASN1_OBJECT_value(listed.get(), i)), {usage, NID_anyExtendedKeyUsage}))
      return true;
  return count <= 0;
}

}  // namespace quorate::x509
