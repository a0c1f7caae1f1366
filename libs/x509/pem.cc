#include "libs/x509/pem.h"

#include <openssl/err.h>

#include <algorithm>

namespace quorate::x509 {
namespace {

constexpr std::string_view kBegin = "-----BEGIN ", kEnd = "-----END ", kDashes = "-----";
constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

// Overwritten at the end, because it may hold a key.
struct Secret {
  std::string bytes;
  ~Secret() { OPENSSL_cleanse(bytes.data(), bytes.size()); }
};

struct Block {
  std::string_view label;
  std::string_view der;
  bool is_encrypted = false;
};

// Removes the first line from `text`, and returns it without trailing white space.
std::string_view take_line(std::string_view* text) {
  const std::string_view line = text->substr(0, text->find('\n'));
  text->remove_prefix(std::min(text->size(), line.size() + 1));
  return line.substr(0, line.find_last_not_of(" \t\r") + 1);
}

// Empty if the line is malformed.
std::string_view label_of(std::string_view line, std::string_view marker) {
  if (!line.starts_with(marker) || !line.ends_with(kDashes)) return {};
  return line.substr(marker.size(), line.size() - marker.size() - kDashes.size());
}

bool decode_base64(std::string_view text, std::string* out) {
  Secret digits;
  digits.bytes.reserve(text.size());
  for (const char c : text)
    if (c != ' ' && c != '\t' && c != '\r' && c != '\n') digits.bytes += c;
  const std::string& all = digits.bytes;
  const size_t padding = all.size() - std::min(all.size(), all.find('='));
  if (all.size() % 4 != 0 || padding > 2 || (padding != 0 && all.back() != '=')) return false;
  out->resize(all.size() / 4 * 3);
  const int size =
      EVP_DecodeBlock(reinterpret_cast<unsigned char*>(out->data()),
                      reinterpret_cast<const unsigned char*>(all.data()), static_cast<int>(all.size()));
  if (size != static_cast<int>(out->size())) return false;
  out->resize(out->size() - padding);
  return true;
}

// `body` is what lies between the BEGIN and END lines.
template <typename Visit>
bool visit_block(std::string_view label, std::string_view body, Visit visit) {
  bool is_encrypted = label.starts_with("ENCRYPTED");
  while (body.substr(0, body.find('\n')).find(':') != std::string_view::npos)
    if (take_line(&body).ends_with("4,ENCRYPTED")) is_encrypted = true;
  Secret der;
  if (!decode_base64(body, &der.bytes)) return false;
  visit(Block{label, der.bytes, is_encrypted});
  return true;
}

// Calls `visit(block)` for each complete block. False: there is a damaged one, too.
template <typename Visit>
bool for_each_block(std::string_view text, Visit visit) {
  bool is_intact = true;
  std::string_view label;  // of the open block; empty: none
  const char* body = nullptr;
  while (!text.empty()) {
    std::string_view line = take_line(&text);
    if (line.starts_with(kByteOrderMark)) line.remove_prefix(kByteOrderMark.size());
    if (line.starts_with(kBegin)) {
      if (!label.empty()) is_intact = false;
      label = label_of(line, kBegin);
      if (label.empty()) is_intact = false;
      body = text.data();
    } else if (line.starts_with(kEnd)) {
      if (label.empty() || label != label_of(line, kEnd) ||
          !visit_block(label, std::string_view(body, line.data()), visit))
        is_intact = false;
      label = {};
    }
  }
  return is_intact && label.empty();
}

// Null unless all of `der` is one object.
template <auto Decode, auto Free>
auto decode(std::string_view der) {
  const auto* begin = reinterpret_cast<const unsigned char*>(der.data());
  const unsigned char* end = begin;
  auto* object = Decode(nullptr, &end, static_cast<long>(der.size()));
  Owned<std::remove_pointer_t<decltype(object)>, Free> owner(object);
  ERR_clear_error();
  if (end != begin + der.size()) owner.reset();
  return owner;
}

void add_serials(X509_CRL* list, Serials* out) {
  const STACK_OF(X509_REVOKED)* revoked = X509_CRL_get_REVOKED(list);
  for (int i = 0; i < sk_X509_REVOKED_num(revoked); ++i)
    out->insert(hex_of(X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(revoked, i))));
}

}  // namespace

std::string parse_certificates(std::string_view pem, FileKind kind, std::vector<Certificate>* out,
                               bool* has_damaged_block) {
  out->clear();
  bool is_malformed = false;
  const bool is_intact = for_each_block(pem, [&](const Block& block) {
    const bool is_labelled = block.label == "CERTIFICATE";
    if (!is_labelled && kind == FileKind::kChain) return;
    if (Certificate next = decode<d2i_X509, X509_free>(block.der))
      out->push_back(std::move(next));
    else if (is_labelled)
      is_malformed = true;
  });
  if (has_damaged_block != nullptr) *has_damaged_block = !is_intact;
  if (is_malformed || (out->empty() && !is_intact))
    return "has a damaged or incomplete certificate in PEM format";
  return out->empty() ? "contains no certificate in PEM format" : "";
}

std::string parse_key(std::string_view pem, Key* out) {
  out->reset();
  bool is_found = false, is_encrypted = false;
  for_each_block(pem, [&](const Block& block) {
    if (is_found || (block.label != "PRIVATE KEY" && !block.label.ends_with(" PRIVATE KEY"))) return;
    is_found = true;
    is_encrypted = block.is_encrypted;
    const auto* der = reinterpret_cast<const unsigned char*>(block.der.data());
    if (EVP_PKEY* key = d2i_AutoPrivateKey(nullptr, &der, static_cast<long>(block.der.size())))
      out->reset(key, EVP_PKEY_free);
    ERR_clear_error();
  });
  if (*out) return "";
  return is_encrypted ? "is encrypted; remove the passphrase with `openssl pkey`"
                      : "contains no complete private key in PEM format";
}

std::string parse_revocations(std::string_view bytes, Serials* out) {
  const auto* next = reinterpret_cast<const unsigned char*>(bytes.data());
  // Go ignores what follows a list in DER, such as a line break.
  const Owned<X509_CRL, X509_CRL_free> der(d2i_X509_CRL(nullptr, &next, static_cast<long>(bytes.size())));
  ERR_clear_error();
  if (der) {
    add_serials(der.get(), out);
    return "";
  }
  bool is_found = false, is_malformed = false;
  const bool is_intact = for_each_block(bytes, [&](const Block& block) {
    if (block.label != "X509 CRL") return;
    is_found = true;
    if (const auto list = decode<d2i_X509_CRL, X509_CRL_free>(block.der))
      add_serials(list.get(), out);
    else
      is_malformed = true;
  });
  if (is_malformed || !is_intact) return "has a damaged or incomplete revocation list in DER or PEM format";
  return is_found ? "" : "contains no revocation list in DER or PEM format";
}

bool is_key_of(const X509* certificate, const EVP_PKEY* key) {
  const bool matches = X509_check_private_key(certificate, key) == 1;
  ERR_clear_error();
  return matches;
}

}  // namespace quorate::x509
