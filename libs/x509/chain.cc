#include "libs/x509/chain.h"

#include <openssl/err.h>

#include <algorithm>
#include <cstdlib>

#include "libs/x509/names.h"
#include "libs/x509/profile.h"
#include "quorate/plugin/system_cas.h"

namespace quorate::x509 {
namespace {

using Chain = std::vector<X509*>;  // the leaf first
using Verdict = std::optional<Rejection>;

constexpr int kMaxSignatureChecks = 100;  // also bounds the depth of the search

void free_list(STACK_OF(X509) * list) { sk_X509_free(list); }
void free_oids(STACK_OF(ASN1_OBJECT) * list) { sk_ASN1_OBJECT_free(list); }

// The packages carry their own OpenSSL, whose default paths fit only Debian.
X509_STORE* load_system_store() {
  X509_STORE* store = X509_STORE_new();
  if (store == nullptr) throw std::bad_alloc();
  const std::string file = plugin::system_ca_file();
  X509_STORE_load_file(store, file.empty() ? X509_get_default_cert_file() : file.c_str());
  X509_STORE_load_path(store, plugin::system_ca_directory().c_str());
  return store;
}

Verdict reject(int code, const X509* certificate, const std::string& problem) {
  if (problem.empty()) return std::nullopt;
  return Rejection{code, describe(certificate) + problem};
}

// What every certificate of a chain must satisfy, the trust anchor included.
Verdict check_member(const X509* certificate, int64_t now_s) {
  const ASN1_TIME *begin = X509_get0_notBefore(certificate), *end = X509_get0_notAfter(certificate);
  if (now_s < unix_seconds(begin))
    return reject(X509_V_ERR_CERT_NOT_YET_VALID, certificate,
                  "is not valid before " + time_text(begin) + "; check the clocks");
  if (now_s > unix_seconds(end))
    return reject(X509_V_ERR_CERT_HAS_EXPIRED, certificate, "expired at " + time_text(end));
  if (Verdict v = reject(X509_V_ERR_CERT_REJECTED, certificate, find_unknown_critical_extension(certificate)))
    return v;
  return reject(X509_V_ERR_CERT_REJECTED, certificate, find_key_problem(certificate));
}

// Without these extensions, any policy will do.
bool restricts_policies(const X509* certificate) {
  return X509_get_ext_by_NID(certificate, NID_policy_constraints, -1) >= 0 ||
         X509_get_ext_by_NID(certificate, NID_policy_mappings, -1) >= 0;
}

bool has_valid_policies(const Chain& chain) {
  if (std::none_of(chain.begin(), chain.end() - 1, restricts_policies)) return true;
  const Owned<STACK_OF(X509), free_list> list(sk_X509_new_null());
  const Owned<STACK_OF(ASN1_OBJECT), free_oids> wanted(sk_ASN1_OBJECT_new_null());
  if (!list || !wanted || sk_ASN1_OBJECT_push(wanted.get(), OBJ_nid2obj(NID_any_policy)) <= 0) return false;
  for (X509* certificate : chain)
    if (sk_X509_push(list.get(), certificate) <= 0) return false;
  X509_POLICY_TREE* tree = nullptr;
  int is_explicit = 0;
  const int result = X509_policy_check(&tree, &is_explicit, list.get(), wanted.get(), 0);
  X509_policy_tree_free(tree);
  return result == X509_PCY_TREE_VALID;
}

// `chain` ends with a trust anchor.
Verdict check_complete(const Chain& chain, Usage usage) {
  const bool is_client = usage == Usage::kClient;
  for (size_t i = 0; i < chain.size(); ++i) {
    if (!allows_usage(chain[i], is_client ? NID_client_auth : NID_server_auth))
      return reject(
          X509_V_ERR_INVALID_PURPOSE, chain[i],
          std::string("has the wrong key usage: it needs ") + (is_client ? "clientAuth" : "serverAuth"));
    const NameConstraints constraints = name_constraints(chain[i]);
    for (size_t below = 0; constraints.is_present && below < i; ++below)
      if (const std::string name = find_violation(constraints, alternative_names(chain[below]));
          !name.empty())
        return reject(X509_V_ERR_CERT_REJECTED, chain[i], "has name constraints that do not allow " + name);
  }
  if (has_valid_policies(chain)) return std::nullopt;
  return reject(X509_V_ERR_CERT_REJECTED, chain[0], "lacks a certificate policy that its issuers require");
}

std::string_view alternative_names_der(const X509* certificate) {
  const int at = X509_get_ext_by_NID(certificate, NID_subject_alt_name, -1);
  return at < 0 ? std::string_view() : bytes_of(X509_EXTENSION_get_data(X509_get_ext(certificate, at)));
}

// A renewed or cross-signed certificate stands for the same party, and would make a loop.
bool is_same_party(const X509* a, const X509* b) {
  return der_of(X509_get_subject_name(a)) == der_of(X509_get_subject_name(b)) &&
         X509_PUBKEY_eq(X509_get_X509_PUBKEY(a), X509_get_X509_PUBKEY(b)) == 1 &&
         alternative_names_der(a) == alternative_names_der(b);
}

}  // namespace

// Depth first, over every certificate with the issuer's name, until one path is valid.
class Verifier::Search {
 public:
  Search(const Verifier& verifier, const Chain& presented, Usage usage, int64_t now_s)
      : verifier_(verifier), presented_(presented), usage_(usage), now_s_(now_s) {}

  Verdict run() {
    for (const X509* certificate : presented_)
      if (Verdict v = reject(X509_V_ERR_CERT_REJECTED, certificate, find_malformation(certificate))) return v;
    X509* leaf = presented_.at(0);
    if (Verdict v = check_member(leaf, now_s_)) return v;
    chain_ = {leaf};
    for (const Certificate& authority : verifier_.find_authorities(X509_get_subject_name(leaf)))
      if (X509_cmp(authority.get(), leaf) == 0) return complete();
    if (extend()) return std::nullopt;
    if (checks_ > kMaxSignatureChecks)
      return reject(X509_V_ERR_CERT_CHAIN_TOO_LONG, leaf, "has more than 100 possible issuers in its chain");
    return cause_ ? cause_ : dead_end_;
  }

  std::vector<Certificate> path;  // the valid one

 private:
  Verdict complete() {
    if (Verdict v = check_complete(chain_, usage_)) return v;
    for (X509* certificate : chain_) {
      X509_up_ref(certificate);
      path.emplace_back(certificate, X509_free);
    }
    return std::nullopt;
  }

  bool extend() {
    X509* child = chain_.back();
    const std::vector<Certificate> anchors = verifier_.find_authorities(X509_get_issuer_name(child));
    Chain candidates;
    candidates.reserve(anchors.size());
    for (const Certificate& anchor : anchors) candidates.push_back(anchor.get());
    // Key identifiers are only a hint.
    std::stable_partition(candidates.begin(), candidates.end(), [&](X509* candidate) {
      return bytes_of(X509_get0_subject_key_id(candidate)) == bytes_of(X509_get0_authority_key_id(child));
    });
    for (X509* candidate : candidates)
      if (try_issuer(candidate, true)) return true;
    const std::string_view issuer = der_of(X509_get_issuer_name(child));
    for (size_t i = 1; i < presented_.size(); ++i)
      if (der_of(X509_get_subject_name(presented_[i])) == issuer && try_issuer(presented_[i], false))
        return true;
    if (!dead_end_) dead_end_ = unknown_authority(child);
    return false;
  }

  bool try_issuer(X509* issuer, bool is_anchor) {
    if (++checks_ > kMaxSignatureChecks) return false;
    if (std::ranges::any_of(chain_, [&](const X509* member) { return is_same_party(member, issuer); }))
      return false;
    X509* child = chain_.back();
    // Algorithm and key come first, so that the other side cannot choose an expensive signature.
    if (!passes(reject(X509_V_ERR_CERT_REJECTED, child, find_signature_problem(child))) ||
        !passes(reject(X509_V_ERR_CERT_REJECTED, issuer, find_key_problem(issuer))) ||
        X509_verify(child, X509_get0_pubkey(issuer)) != 1 ||
        !passes(reject(X509_V_ERR_INVALID_CA, issuer, find_malformation(issuer))) ||
        !passes(reject(X509_V_ERR_INVALID_CA, issuer,
                       find_issuer_problem(issuer, is_anchor, chain_.size() - 1))) ||
        !passes(check_member(issuer, now_s_)))
      return false;
    chain_.push_back(issuer);
    const bool is_valid = is_anchor ? passes(complete()) : extend();
    chain_.pop_back();
    return is_valid;
  }

  bool passes(const Verdict& verdict) {
    if (!cause_) cause_ = verdict;
    return !verdict;
  }

  Verdict unknown_authority(X509* certificate) const {
    const X509_NAME* issuer = X509_get_issuer_name(certificate);
    if (der_of(issuer) == der_of(X509_get_subject_name(certificate)))
      return reject(X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN, certificate,
                    "is self-signed and not in " + verifier_.source_);
    return reject(X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, certificate,
                  "is signed by an unknown authority: '" + name_text(issuer) + "' is not in " +
                      verifier_.source_ + ", or an intermediate certificate is missing");
  }

  const Verifier& verifier_;
  const Chain& presented_;
  const Usage usage_;
  const int64_t now_s_;
  Chain chain_;
  int checks_ = 0;
  Verdict cause_;     // the first problem with an issuer that was found
  Verdict dead_end_;  // the first certificate without an issuer
};

// OpenSSL decodes a certificate's extensions on first use, which would be in several handshakes at once.
Verifier::Verifier(std::vector<Certificate> authorities, std::string source)
    : authorities_(std::move(authorities)), source_(std::move(source)) {
  ERR_set_mark();
  for (const Certificate& authority : authorities_) X509_get_extension_flags(authority.get());
  ERR_pop_to_mark();
}

std::optional<Rejection> Verifier::verify(const std::vector<X509*>& presented, Usage usage, int64_t now_s,
                                          std::vector<Certificate>* path) const {
  // Issuers that do not fit leave errors, which a handshake would take for its own.
  ERR_set_mark();
  Search search(*this, presented, usage, now_s);
  Verdict verdict = search.run();
  if (path != nullptr) *path = std::move(search.path);
  ERR_pop_to_mark();
  return verdict;
}

// Names are compared byte by byte. OpenSSL would ignore case and string types.
std::vector<Certificate> Verifier::find_authorities(const X509_NAME* subject) const {
  std::vector<Certificate> found;
  const auto consider = [&](const Certificate& authority) {
    if (der_of(X509_get_subject_name(authority.get())) == der_of(subject)) found.push_back(authority);
  };
  for (const Certificate& authority : authorities_) consider(authority);
  if (!authorities_.empty()) return found;
  std::call_once(system_once_, [this] { system_.reset(load_system_store()); });
  const Owned<X509_STORE_CTX, X509_STORE_CTX_free> context(X509_STORE_CTX_new());
  if (!context || X509_STORE_CTX_init(context.get(), system_.get(), nullptr, nullptr) != 1) return found;
  const Owned<STACK_OF(X509), free_list> list(X509_STORE_CTX_get1_certs(context.get(), subject));
  for (int i = 0; i < sk_X509_num(list.get()); ++i)
    consider(Certificate(sk_X509_value(list.get(), i), X509_free));
  return found;
}

}  // namespace quorate::x509
