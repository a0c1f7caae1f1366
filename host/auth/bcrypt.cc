#include "host/auth/bcrypt.h"

#include <crypt.h>
#include <openssl/evp.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <memory>

namespace quorate::host {
namespace {

using plugin::Code;
using plugin::Status;

constexpr size_t kMaxPasswordBytes = 72;
constexpr size_t kPrefixSize = 4;    // "$2a$"
constexpr size_t kSettingSize = 29;  // the prefix, "10$" and the salt
constexpr size_t kHashSize = 60;
constexpr uint32_t kMaxForeignCost = 16;
// What etcd labels $2a$ is libcrypt's $2b$. libcrypt's $2a$ differs for some passwords with 0xff bytes.
constexpr char kVariant[] = "$2b$";

Status libcrypt_error() {
  return Status(Code::kInternal, std::string("libcrypt cannot compute bcrypt: ") + std::strerror(errno));
}

Status check_form(std::string_view password) {
  if (password.size() > kMaxPasswordBytes)
    return Status(Code::kInvalid, "bcrypt: password length exceeds 72 bytes");
  if (password.find('\0') != std::string_view::npos)
    return Status(Code::kInvalid, "bcrypt: password contains a NUL byte");
  return {};
}

Status compute(std::string_view password, const char* setting, std::string* hash) {
  const auto data = std::make_unique<crypt_data>();
  password.copy(data->input, kMaxPasswordBytes);
  const char* result = crypt_rn(data->input, setting, data.get(), sizeof(crypt_data));
  Status status = result == nullptr ? libcrypt_error() : Status();
  if (status.ok()) *hash = result;
  explicit_bzero(data.get(), sizeof(crypt_data));
  return status;
}

// As etcd reads a hash: whatever its variant is, and whatever follows it, such as a newline.
std::string normalized(std::string_view hash) {
  const size_t prefix = hash.starts_with("$2$") ? kPrefixSize - 1 : kPrefixSize;
  if (!hash.starts_with("$2") || hash.size() < prefix || hash[prefix - 1] != '$') return {};
  return std::string(kVariant).append(hash.substr(prefix, kHashSize - kPrefixSize));
}

// Of a normalized hash. 0: it is not a bcrypt hash.
uint32_t cost_of(std::string_view hash) {
  constexpr std::string_view kAlphabet = "./ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  if (hash.size() != kHashSize || !is_digit(hash[4]) || !is_digit(hash[5]) || hash[6] != '$') return 0;
  if (hash.find_first_not_of(kAlphabet, 7) != std::string_view::npos) return 0;
  const auto cost = static_cast<uint32_t>((hash[4] - '0') * 10 + (hash[5] - '0'));
  return cost >= 4 && cost <= 31 ? cost : 0;
}

}  // namespace

Status bcrypt_hash(std::string_view password, uint32_t cost, std::string* hash) {
  if (Status s = check_form(password); !s.ok()) return s;
  char setting[CRYPT_GENSALT_OUTPUT_SIZE];
  if (crypt_gensalt_rn(kVariant, cost, nullptr, 0, setting, sizeof setting) == nullptr)
    return libcrypt_error();
  if (Status s = compute(password, setting, hash); !s.ok()) return s;
  (*hash)[2] = 'a';
  return {};
}

Status bcrypt_check(std::string_view password, std::string_view stored, uint32_t cost) {
  password = password.substr(0, kMaxPasswordBytes);
  if (Status s = check_form(password); !s.ok()) return s;
  const std::string hash = normalized(stored);
  const uint32_t own_cost = cost_of(hash);
  if (own_cost > std::max(cost, kMaxForeignCost))
    return Status(Code::kUnsupported, "the password hash has bcrypt cost " + std::to_string(own_cost) +
                                          "; set the password again, or raise --bcrypt-cost");
  std::string computed;
  if (own_cost == 0) {
    if (Status s = bcrypt_hash(password, cost, &computed); !s.ok()) return s;
  } else {
    const std::string setting = hash.substr(0, kSettingSize);
    if (Status s = compute(password, setting.c_str(), &computed); !s.ok()) return s;
    if (computed.size() == kHashSize &&
        CRYPTO_memcmp(&computed[kSettingSize], &hash[kSettingSize], kHashSize - kSettingSize) == 0)
      return {};
  }
  return Status(Code::kInvalid, "wrong password");
}

}  // namespace quorate::host
