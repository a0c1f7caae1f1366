#include "arrangements.h"

#include <openssl/core_names.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <sstream>
#include <stdexcept>

#include "support/process.h"

namespace quorate::test {
namespace {

using Credentials = std::vector<Credential>;
using Key = std::shared_ptr<EVP_PKEY>;

template <typename... Parameter>
Key make_key(const char* type, Parameter... parameter) {
  return {EVP_PKEY_Q_keygen(nullptr, nullptr, type, parameter...), EVP_PKEY_free};
}

Key p256_with(const char* parameter, const char* value) {
  Key key = make_key("EC", "P-256");
  EVP_PKEY_set_utf8_string_param(key.get(), parameter, value);
  return key;
}

std::string pem_of(const Credentials& all) {
  std::string pem;
  for (const Credential& credential : all) pem += credential.cert_pem;
  return pem;
}

std::string pkcs8_of(const Key& key, const EVP_CIPHER* cipher = nullptr) {
  const std::shared_ptr<BIO> bio(BIO_new(BIO_s_mem()), BIO_free);
  PEM_write_bio_PKCS8PrivateKey(bio.get(), key.get(), cipher, "secret", 6, nullptr, nullptr);
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio.get(), &data);
  return {data, static_cast<size_t>(size)};
}

std::string replaced(std::string text, std::string_view from, std::string_view to) {
  replace_all(&text, from, to);
  return text;
}

// Joins the base64 lines of one block with `separator`.
std::string rewrapped(const std::string& pem, std::string_view separator) {
  const size_t begin = pem.find('\n') + 1, end = pem.find("\n-----END");
  return pem.substr(0, begin) + replaced(pem.substr(begin, end - begin), "\n", separator) + pem.substr(end);
}

void make_version_1(X509* certificate) {
  X509_set_version(certificate, X509_VERSION_1);
  while (X509_get_ext_count(certificate) > 0) X509_EXTENSION_free(X509_delete_ext(certificate, 0));
}

std::function<void(X509*)> naming(decltype(&X509_set_issuer_name) set, int type,
                                  const std::string& common_name) {
  return [=](X509* certificate) {
    const std::shared_ptr<X509_NAME> name(X509_NAME_new(), X509_NAME_free);
    X509_NAME_add_entry_by_txt(name.get(), "CN", type,
                               reinterpret_cast<const unsigned char*>(common_name.c_str()), -1, -1, 0);
    set(certificate, name.get());
  };
}

// A root, or with `issuer` an intermediate.
Credential authority(const std::string& name, CertificateSpec spec = {}, const Credential* issuer = nullptr) {
  spec.common_name = name;
  spec.is_ca = true;
  return Credential::make(spec, issuer);
}

class Builder {
 public:
  std::vector<Arrangement> build() {
    dates_and_usages();
    authorities();
    choice_of_issuer();
    host_names();
    name_constraints();
    extensions();
    keys();
    signatures();
    certificate_files();
    key_files();
    return std::move(all_);
  }

 private:
  Arrangement& add(const std::string& name, const Credentials& chain, const Credentials& trusted) {
    const std::string pem = pem_of(chain), key = chain[0].key_pem;
    return all_.emplace_back(Arrangement{name, pem, key, pem_of(trusted), pem, key});
  }
  Arrangement& leaf(const std::string& name, const CertificateSpec& spec = {}) {
    return add(name, {ca_.issue(spec)}, {ca_});
  }
  Arrangement& root(const std::string& name, const CertificateSpec& spec,
                    const CertificateSpec& of_leaf = {}) {
    const Credential made = authority("root", spec);
    return add(name, {made.issue(of_leaf)}, {made});
  }
  Arrangement& middle(const std::string& name, const CertificateSpec& spec,
                      const CertificateSpec& of_leaf = {}) {
    const Credential made = authority("middle", spec, &ca_);
    return add(name, {made.issue(of_leaf), made}, {ca_});
  }

  void dates_and_usages() {
    leaf("plain");
    leaf("plain-tls12").is_tls12 = true;
    leaf("expired", {.from_days = -9, .until_days = -1});
    leaf("not-yet-valid", {.from_days = 1});
    leaf("valid-beyond-2050", {.until_days = 36500});
    const std::string no_signature = "keyUsage=keyEncipherment,dataEncipherment";
    leaf("key-usage-without-signature", {.extensions = {no_signature}});
    leaf("key-usage-without-signature-rsa", {.extensions = {no_signature}, .key = rsa_});
    leaf("key-usage-without-signature-rsa-tls12", {.extensions = {no_signature}, .key = rsa_}).is_tls12 =
        true;
    Arrangement& ecdsa = leaf("key-usage-without-signature-tls12", {.extensions = {no_signature}});
    ecdsa.is_tls12 = true;
    ecdsa.differences = kAsServer | kInLibrary;
    leaf("key-usage-only-cert-sign", {.extensions = {"keyUsage=keyCertSign"}});
    leaf("no-usages", {.usage = "", .extensions = {"keyUsage="}});
    for (const std::string usage :
         {"serverAuth", "clientAuth", "anyExtendedKeyUsage", "codeSigning", "1.2.3.4", "msSGC"})
      leaf("usage-" + usage, {.usage = usage});
    leaf("netscape-server", {.extensions = {"nsCertType=server"}});
    leaf("netscape-client", {.extensions = {"nsCertType=client"}});
    for (const std::string usage : {"serverAuth", "clientAuth", "anyExtendedKeyUsage"}) {
      middle("intermediate-usage-" + usage, {.extensions = {"extendedKeyUsage=" + usage}});
      root("root-usage-" + usage, {.extensions = {"extendedKeyUsage=" + usage}});
    }
  }

  void authorities() {
    add("unknown-root", {authority("other").issue()}, {ca_});
    add("root-of-same-name", {authority("ca").issue()}, {ca_});
    const Credential other = authority("other");
    add("unknown-root-presented", {other.issue(), other}, {ca_});
    const std::pair<std::string, CertificateSpec> kinds[] = {
        {"plain", {}},
        {"expired", {.from_days = -9, .until_days = -1}},
        {"not-yet-valid", {.from_days = 1}},
        {"not-a-ca", {.extensions = {"basicConstraints=CA:FALSE"}}},
        {"without-basic-constraints", {.extensions = {"basicConstraints="}}},
        {"without-cert-sign", {.extensions = {"keyUsage=digitalSignature"}}},
        {"without-key-usage", {.extensions = {"keyUsage="}}},
        {"path-length-0", {.extensions = {"basicConstraints=CA:TRUE,pathlen:0"}}},
        {"netscape-email-ca", {.extensions = {"nsCertType=emailCA"}}},
        {"unknown-critical-extension", {.extensions = {"1.2.3.4=critical,DER:0500"}}},
        {"version-1", {.edit = make_version_1}}};
    for (const auto& [kind, spec] : kinds) {
      root("root-" + kind, spec);
      middle("intermediate-" + kind, spec);
    }
    for (const std::string length : {"0", "1"}) {
      const Credential top = authority("top", {.extensions = {"basicConstraints=CA:TRUE,pathlen:" + length}});
      const Credential below = authority("below", {}, &top);
      add("one-intermediate-under-path-length-" + length, {below.issue(), below}, {top});
    }
    const Credential own = Credential::make({}, nullptr), pinned = ca_.issue();
    add("self-signed-trusted", {own}, {own});
    add("self-signed-untrusted", {own}, {ca_});
    add("self-signed-renewed", {Credential::make({.key = own.key}, nullptr)}, {own});
    add("leaf-trusted", {pinned}, {pinned});
    add("issued-by-trusted-leaf", {pinned.issue({.common_name = "forged"}), pinned}, {pinned});
    add("issued-by-leaf", {pinned.issue({.common_name = "forged"}), pinned}, {ca_});
  }

  void choice_of_issuer() {
    const CertificateSpec with_id = {.extensions = {"subjectKeyIdentifier=hash"}};
    const Credential first = authority("ca", with_id);
    const Credential renewed = authority("ca", {.extensions = with_id.extensions, .key = first.key});
    const Credential expired = authority("ca", {.from_days = -9, .until_days = -1, .key = first.key});
    const Credential other_id =
        authority("ca", {.extensions = {"subjectKeyIdentifier=0102"}, .key = first.key});
    const Credential by_serial = first.issue({.extensions = {"authorityKeyIdentifier=keyid,issuer:always"}});
    add("root-renewed", {by_serial}, {renewed});
    add("root-renewed-with-other-key-id", {first.issue({.extensions = {"authorityKeyIdentifier=keyid"}})},
        {other_id});
    add("expired-root-before-renewed", {first.issue()}, {expired, renewed});
    add("expired-root-after-renewed", {first.issue()}, {renewed, expired});
    add("expired-root-presented", {first.issue(), expired}, {renewed});
    add("two-roots-of-one-name", {first.issue()}, {ca_, first});
    add("root-renamed", {first.issue()}, {authority("renamed", {.key = first.key})});
    leaf("issuer-in-other-case", {.edit = naming(X509_set_issuer_name, V_ASN1_UTF8STRING, "CA")});
    leaf("issuer-in-other-string-type", {.edit = naming(X509_set_issuer_name, V_ASN1_PRINTABLESTRING, "ca")});

    const Credential upper = authority("upper", {}, &ca_), lower = authority("lower", {}, &upper);
    const Credential end = lower.issue(), stranger = authority("stranger");
    add("intermediates-in-order", {end, lower, upper, ca_}, {ca_});
    add("intermediates-out-of-order", {end, ca_, stranger, upper, lower, end}, {ca_});
    add("intermediate-missing", {end, lower}, {ca_});
    add("intermediate-trusted", {end, lower}, {upper});
    const Credential old = authority("lower", {.from_days = -9, .until_days = -1, .key = lower.key}, &upper);
    add("expired-intermediate-trusted-renewed-presented", {end, lower, upper}, {old, ca_});
    add("expired-intermediate-before-renewed", {end, old, lower, upper}, {ca_});
    add("cross-signed-by-stranger-first",
        {end, authority("lower", {.key = lower.key}, &stranger), lower, upper}, {ca_});
    const Credential narrow =
        authority("lower", {.extensions = {"extendedKeyUsage=codeSigning"}, .key = lower.key}, &upper);
    add("unusable-intermediate-first", {end, narrow, lower, upper}, {ca_});
    add("intermediates-in-a-loop", {end, lower, authority("upper", {.key = upper.key}, &lower)}, {ca_});
    Credentials deep = {upper};
    for (int i = 0; i < 14; ++i) deep.push_back(authority("level" + std::to_string(i), {}, &deep.back()));
    deep.insert(deep.begin(), deep.back().issue());
    add("fifteen-intermediates", deep, {ca_});
  }

  void host_names() {
    const auto dialled = [&](const std::string& name, const std::string& listed, const std::string& host) {
      leaf(name, {.names = "IP:127.0.0.1,DNS:" + listed}).host = host;
    };
    dialled("name-exact", "kv-0.kv", "kv-0.kv");
    dialled("name-other", "kv-0.kv", "kv-1.kv");
    dialled("name-in-other-case", "KV-0.kv", "kv-0.KV");
    dialled("name-dialled-with-dot", "kv-0.kv", "kv-0.kv.");
    dialled("name-listed-with-dot", "kv-0.kv.", "kv-0.kv");
    dialled("name-with-dot-on-both-sides", "kv-0.kv.", "kv-0.kv.");
    dialled("wildcard", "*.kv.test", "a.kv.test");
    dialled("wildcard-short", "*.kv", "kv-0.kv");
    dialled("wildcard-with-underscores", "*.my_kv.test", "a_b.my_kv.test");
    dialled("wildcard-for-two-labels", "*.test", "a.kv.test");
    dialled("wildcard-for-no-label", "*.kv.test", "kv.test");
    dialled("wildcard-alone", "*", "kv");
    dialled("wildcard-partial", "kv-*.kv.test", "kv-0.kv.test");
    dialled("wildcard-in-second-label", "a.*.test", "a.kv.test");
    dialled("wildcard-for-address", "*.0.0.2", "127.0.0.2");
    leaf("common-name-only", {.common_name = "localhost", .names = ""}).host = "localhost";
    leaf("name-that-resolves", {.names = "DNS:localhost"}).host = "localhost";
    leaf("name-that-does-not-resolve", {.names = "DNS:elsewhere.invalid"});
    leaf("address-other", {.names = "IP:127.0.0.2"});
    leaf("address-in-ipv6-form", {.names = "IP:::ffff:127.0.0.1"});
    leaf("uri-only", {.names = "URI:spiffe://kv.test/member"});
  }

  void name_constraints() {
    const auto under = [&](const std::string& name, const std::string& constraint,
                           const std::string& listed) {
      middle("constraint-" + name, {.extensions = {"nameConstraints=" + constraint}},
             {.names = "IP:127.0.0.1," + listed});
    };
    under("dns-permitted", "critical,permitted;DNS:kv.test", "DNS:kv.test,DNS:A.KV.test,DNS:*.kv.test");
    under("dns-not-permitted", "permitted;DNS:kv.test", "DNS:a.kv.test,DNS:akv.test");
    under("dns-subdomains-only", "permitted;DNS:.kv.test", "DNS:kv.test");
    under("dns-excluded", "excluded;DNS:kv.test", "DNS:a.kv.test");
    under("dns-excluded-under-wildcard", "excluded;DNS:a.kv.test", "DNS:*.kv.test");
    under("dns-with-dot", "excluded;DNS:kv.test", "DNS:a.kv.test.");
    under("dns-malformed", "excluded;DNS:kv..test", "DNS:a.test");
    under("ip-permitted", "permitted;IP:127.0.0.0/255.128.0.0", "DNS:a.test");
    under("ip-not-permitted", "permitted;IP:127.0.0.0/255.128.0.0", "IP:127.128.0.1");
    under("ip-of-other-family", "permitted;IP:127.0.0.0/255.0.0.0", "IP:::1");
    under("ip-excluded", "excluded;IP:127.0.0.1/255.255.255.255", "DNS:a.test");
    under("ip-mask-with-gap", "permitted;IP:127.0.0.0/255.0.255.0", "DNS:a.test");
    under("uri-permitted", "permitted;URI:kv.test", "URI:spiffe://user@a.kv.test:1/member");
    under("uri-not-permitted", "permitted;URI:kv.test", "URI:spiffe://other.test/@kv.test");
    under("uri-without-host", "permitted;DNS:kv.test", "URI:urn:kv:member");
    under("email-permitted", "permitted;email:kv.test,permitted;email:b@other.test",
          "email:a@sub.kv.test,email:b@OTHER.test");
    under("email-not-permitted", "permitted;email:a@kv.test", "email:A@kv.test");
    under("directory-name", "permitted;dirName:other", "DNS:a.test");
    under("directory-name-critical", "critical,permitted;dirName:other", "DNS:a.test");
    const CertificateSpec constrained = {.extensions = {"nameConstraints=permitted;DNS:kv.test"}};
    root("constraint-of-root", constrained);
    root("constraint-and-common-name", constrained, {.common_name = "a.other.test", .names = "IP:127.0.0.1"});
  }

  void extensions() {
    const auto with = [&](const std::string& name, const std::string& text) {
      leaf(name, {.extensions = {text}});
    };
    with("unknown-extension", "1.2.3.4=DER:0500");
    with("unknown-critical-extension", "1.2.3.4=critical,DER:0500");
    with("critical-netscape-type", "nsCertType=critical,client,server");
    with("critical-key-id", "subjectKeyIdentifier=critical,hash");
    with("critical-crl-location", "crlDistributionPoints=critical,URI:http://ca.invalid/crl");
    with("critical-policy", "certificatePolicies=critical,1.2.3.4");
    with("critical-names", "subjectAltName=critical,IP:127.0.0.1");
    with("critical-names-of-unknown-kind", "subjectAltName=critical,RID:1.2.3.4");
    with("malformed-usage", "extendedKeyUsage=DER:0500");
    with("malformed-netscape-type", "nsCertType=DER:0500");
    with("name-not-ascii", "subjectAltName=IP:127.0.0.1,DNS:k\xc3\xa4se.test");
    with("path-length-in-leaf", "basicConstraints=CA:FALSE,pathlen:0");
    with("leaf-is-a-ca", "basicConstraints=CA:TRUE");
    leaf("extension-twice", {.edit = [](X509* x) { X509_add_ext(x, X509_get_ext(x, 0), -1); }});
    leaf("leaf-version-1", {.edit = make_version_1});
    leaf("serial-zero", {.edit = [](X509* x) { ASN1_INTEGER_set(X509_get_serialNumber(x), 0); }});
    leaf("serial-negative", {.edit = [](X509* x) { ASN1_INTEGER_set(X509_get_serialNumber(x), -5); }});
    leaf("printable-string-with-star",
         {.edit = naming(X509_set_subject_name, V_ASN1_PRINTABLESTRING, "*.kv")});
    leaf("printable-string-with-underscore",
         {.edit = naming(X509_set_subject_name, V_ASN1_PRINTABLESTRING, "a_b")});
    const CertificateSpec strict = {
        .extensions = {"certificatePolicies=1.2.3.4", "policyConstraints=critical,requireExplicitPolicy:0"}};
    middle("required-policy", strict, {.extensions = {"certificatePolicies=1.2.3.4"}});
    middle("required-policy-other", strict, {.extensions = {"certificatePolicies=1.2.3.5"}});
    middle("required-policy-absent", strict);
    root("required-policy-of-root", strict);
  }

  void keys() {
    for (const std::string curve : {"P-384", "P-521", "brainpoolP256r1"})
      leaf("key-" + curve, {.key = make_key("EC", curve.c_str())});
    leaf("key-P-384-tls12", {.key = make_key("EC", "P-384")}).is_tls12 = true;
    leaf("key-rsa", {.key = rsa_});
    leaf("key-ed25519", {.key = make_key("ED25519")});
    leaf("key-ed25519-tls12", {.key = make_key("ED25519")}).is_tls12 = true;
    leaf("key-ed448", {.key = make_key("ED448")});
    leaf("key-compressed", {.key = p256_with(OSSL_PKEY_PARAM_EC_POINT_CONVERSION_FORMAT, "compressed")});
    leaf("key-with-explicit-curve", {.key = p256_with(OSSL_PKEY_PARAM_EC_ENCODING, "explicit")});
    for (const std::string curve : {"P-224", "P-521", "secp256k1"})
      root("root-key-" + curve, {.key = make_key("EC", curve.c_str())});
    root("root-key-ed25519", {.key = make_key("ED25519"), .digest = nullptr}, {.digest = nullptr});
    root("root-key-ed448", {.key = make_key("ED448"), .digest = nullptr}, {.digest = nullptr});
    const Key small = make_key("RSA", size_t{1024});
    leaf("key-rsa-1024", {.key = small}).differences = kEverywhere;
    root("root-key-rsa-1024", {.key = small}).differences = kEverywhere;
    root("root-key-rsa-512", {.key = make_key("RSA", size_t{512})});
  }

  void signatures() {
    for (const std::string digest : {"SHA1", "SHA224", "SHA384", "SHA512", "SHA3-256"})
      root("signed-with-" + digest, {.key = rsa_}, {.digest = digest.c_str()});
    root("signed-with-pss", {.key = rsa_}, {.pss_salt_bytes = 32});
    root("signed-with-pss-and-long-salt", {.key = rsa_}, {.pss_salt_bytes = 64});
    middle("intermediate-signed-with-SHA1", {.digest = "SHA1"});
    const Credential old = authority("old", {.digest = "SHA1"});
    add("root-signed-with-SHA1", {old.issue(), old}, {old});
    const Credential weak = authority("weak", {.digest = "SHA1"}, &ca_);
    add("trusted-intermediate-signed-with-SHA1", {weak.issue()}, {weak});
    Arrangement& unneeded = add("unneeded-certificate-signed-with-SHA1", {ca_.issue(), weak}, {ca_});
    // With Debian 13's libraries, the client accepts it as etcdctl does.
    if (OPENSSL_VERSION_MINOR < 5) unneeded.differences = kInLibrary;
  }

  void certificate_files() {
    const auto reformat = [&](const std::string& name,
                              const std::function<std::string(const std::string&)>& change) -> Arrangement& {
      Arrangement& made = leaf("pem-" + name);
      for (std::string* file : {&made.ca_file, &made.cert_file, &made.key_file}) *file = change(*file);
      return made;
    };
    const auto replacing = [&](const std::string& name, std::string_view from,
                               std::string_view to) -> Arrangement& {
      return reformat(name, [&](const std::string& pem) { return replaced(pem, from, to); });
    };
    replacing("blank-lines", "\n", "\n\n");
    replacing("crlf", "\n", "\r\n");
    replacing("trailing-spaces", "\n", " \t\n");
    replacing("headers", "-----\nM", "-----\nComment: renewed\nM");
    replacing("indented-begin", "-----BEGIN", " -----BEGIN");
    replacing("other-end-label", "-----END ", "-----END X ");
    replacing("bad-base64", "-----\nM", "-----\n!");
    replacing("byte-order-mark", "-----BEGIN", "\xef\xbb\xbf-----BEGIN").differences = kEverywhere;
    reformat("one-line", [](const std::string& pem) { return rewrapped(pem, ""); });
    reformat("indented-body", [](const std::string& pem) { return rewrapped(pem, "\n  "); });
    reformat("no-final-line-break", [](const std::string& pem) { return pem.substr(0, pem.size() - 1); });
    reformat("text-around",
             [](const std::string& pem) { return "Bag Attributes: none\n" + pem + "the end"; });
    reformat("half-block-first", [](const std::string& pem) { return pem.substr(0, 100) + "\n" + pem; });
    reformat("half-block-last", [](const std::string& pem) { return pem + pem.substr(0, 100); });
    leaf("ca-under-other-label").ca_file = replaced(ca_.cert_pem, "CERTIFICATE", "ROOT");
    leaf("ca-file-empty").ca_file = "\n";
    Arrangement& with_key = leaf("ca-file-with-key");
    with_key.ca_file += ca_.key_pem;
    with_key.differences = kEverywhere;
    Arrangement& relabelled = leaf("certificate-under-other-label");
    relabelled.cert_file = replaced(relabelled.cert_file, "CERTIFICATE", "X509 CERTIFICATE");
    Arrangement& reversed = leaf("issuer-before-leaf");
    reversed.cert_file.insert(0, ca_.cert_pem);
  }

  void key_files() {
    const Credential ec = ca_.issue(), rsa = ca_.issue({.key = rsa_});
    const auto with = [&](const std::string& name, const Credential& credential, const std::string& key) {
      add("key-file-" + name, {credential}, {ca_}).key_file = key;
    };
    with("pkcs8", ec, pkcs8_of(ec.key));
    with("pkcs8-labelled-rsa", rsa, replaced(pkcs8_of(rsa_), "PRIVATE", "RSA PRIVATE"));
    with("pkcs1-labelled-pkcs8", rsa, replaced(rsa.key_pem, "RSA PRIVATE", "PRIVATE"));
    with("sec1-labelled-pkcs8", ec, replaced(ec.key_pem, "EC PRIVATE", "PRIVATE"));
    with("sec1-labelled-rsa", ec, replaced(ec.key_pem, "EC PRIVATE", "RSA PRIVATE"));
    with("labelled-ecdsa", ec, replaced(ec.key_pem, "EC PRIVATE", "ECDSA PRIVATE"));
    with("labelled-key", ec, replaced(ec.key_pem, "EC PRIVATE KEY", "KEY"));
    with("after-parameters", ec,
         "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n" + ec.key_pem);
    with("after-another-key", ec, rsa.key_pem + ec.key_pem);
    with("of-another-certificate", ec, ca_.key_pem);
    with("encrypted", ec, pkcs8_of(ec.key, EVP_aes_128_cbc()));
    Arrangement& both = add("key-file-is-certificate-file", {ec}, {ca_});
    both.cert_file = both.key_file = ec.key_pem + ec.cert_pem;
  }

  const Credential ca_ = authority("ca");
  const Key rsa_ = make_key("RSA", size_t{2048});
  std::vector<Arrangement> all_;
};

}  // namespace

void Arrangement::write(const std::string& path) const {
  write_text(path + ".ca", ca_file);
  write_text(path + ".crt", cert_file);
  write_text(path + ".key", key_file);
}

std::vector<Arrangement> make_arrangements() { return Builder().build(); }

bool is_accepted(const Arrangement& arrangement, Role role) {
  const std::string all = read_text(kVerdictsFile);
  const size_t at = all.find("\n" + arrangement.name + " ");
  if (at == std::string::npos) throw std::runtime_error("no verdict is recorded for " + arrangement.name);
  std::string name, client, peer, server;
  std::istringstream(all.substr(at)) >> name >> client >> peer >> server;
  const std::string& verdict = role == kAsClient ? client : role == kAsPeer ? peer : server;
  return (verdict == "yes") != ((arrangement.differences & role) != 0);
}

}  // namespace quorate::test
