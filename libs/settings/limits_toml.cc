#include "libs/settings/limits_toml.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <map>
#include <memory>
#include <set>

#include "base/numbers.h"
#include "libs/settings/config_file.h"
#include "libs/settings/flags_values.h"
#include "libs/settings/toml_reader.h"
#include "quorate/plugin/size.h"

namespace quorate::host {
namespace {

using plugin::Status;

// An IPv6 network. IPv4 is mapped into ::ffff:0:0/96.
struct Network {
  static constexpr unsigned kAllBits = 128, kMappedBits = 96;
  std::array<uint8_t, 16> bytes{};
  unsigned bits = kAllBits;

  Network masked(unsigned length) const {
    Network network{bytes, length};
    for (unsigned i = length / 8; i < bytes.size(); ++i)
      network.bytes[i] &= i == length / 8 ? static_cast<uint8_t>(0xff00u >> length % 8) : 0;
    return network;
  }
  auto operator<=>(const Network&) const = default;
};

// "10.0.0.1", "10.0.0.0/8" or "fd00::/8".
std::optional<Network> parse_network(std::string_view text) {
  const size_t slash = text.find('/');
  const std::string address(text.substr(0, slash));
  const bool is_v4 = address.find(':') == std::string::npos;
  Network network;
  if (inet_pton(AF_INET6, (is_v4 ? "::ffff:" + address : address).c_str(), network.bytes.data()) != 1 ||
      (is_v4 && address.find('.') == std::string::npos))
    return std::nullopt;
  if (slash == std::string_view::npos) return network;
  uint8_t length = 0;
  if (!parse_number(text.substr(slash + 1), &length)) return std::nullopt;
  const unsigned bits = length + (is_v4 ? Network::kMappedBits : 0);
  return bits > Network::kAllBits ? std::nullopt : std::optional(network.masked(bits));
}

// Finds the narrowest network that holds an address.
struct Networks {
  std::optional<size_t> find(std::string_view text) const {
    const std::optional<Network> address = parse_network(text);
    if (!address) return std::nullopt;
    for (const unsigned length : lengths) {
      if (const auto at = limits.find(address->masked(length)); at != limits.end()) return at->second;
    }
    return std::nullopt;
  }
  std::map<Network, size_t> limits;
  std::set<unsigned, std::greater<>> lengths;
};

std::optional<double> size_of(const toml::node& node) {
  if (!node.is_string()) return node.value<double>();
  const std::optional<long double> bytes = plugin::parse_fractional_size(node.as_string()->get());
  return bytes ? std::optional(static_cast<double>(*bytes)) : std::nullopt;
}

class LimitsReader : TomlReader {
 public:
  explicit LimitsReader(const std::string& file) : TomlReader(file) {}

  Status read(const toml::table& root, CallerLimits* out) {
    if (Status s = check_keys(root, "", {"limit", "quota"}); !s.ok()) return s;
    if (Status s = read_tables(root, "limit", &LimitsReader::read_limit); !s.ok()) return s;
    if (Status s = read_tables(root, "quota", &LimitsReader::read_quota); !s.ok()) return s;
    *out = {.limits = std::move(limits_), .quotas = std::move(quotas_), .warnings = std::move(warnings_)};
    const auto enforced = std::make_shared<Networks>(*networks_);
    std::erase_if(enforced->limits, [out](const auto& item) { return !out->limits[item.second].enforce; });
    out->find_enforced_address = [enforced](std::string_view address) { return enforced->find(address); };
    if (!networks_->limits.empty())
      out->find_address = [networks = networks_](std::string_view address) {
        return networks->find(address);
      };
    return {};
  }

 private:
  Status read_tables(const toml::table& root, const std::string& name,
                     Status (LimitsReader::*read_one)(const toml::table&)) {
    const toml::node* node = root.get(name);
    if (node == nullptr || (node->is_array() && node->as_array()->empty())) return {};
    if (!node->is_array_of_tables())
      return wrong(*node, name, "is not a list of tables; write [[" + name + "]]");
    for (const toml::node& item : *node->as_array())
      if (Status s = (this->*read_one)(*item.as_table()); !s.ok()) return s;
    return {};
  }

  Status read_limit(const toml::table& table) {
    CallerLimit limit;
    Status status = check_keys(table, "limit.",
                               {"user", "role", "address", "reads", "writes", "bytes", "watches", "enforce"});
    if (status.ok()) status = read_subject(table, &limit);
    if (status.ok()) status = read_rate(table, "reads", &limit.reads);
    if (status.ok()) status = read_rate(table, "writes", &limit.writes);
    if (status.ok()) status = read_rate(table, "bytes", &limit.bytes);
    if (!status.ok()) return status;
    status = read_count(table, "limit", "watches", &limit.watches);
    if (status.ok()) status = read_enforce(table, "limit", &limit.enforce);
    if (status.ok() && limit.enforce && limit.name == CallerLimit::kAnyUser) warn_of_zeros(table, limit);
    limits_.push_back(std::move(limit));
    return status;
  }

  // In many programs, 0 means no limit.
  void warn_of_zeros(const toml::table& table, const CallerLimit& limit) {
    const std::pair<std::string, bool> keys[] = {{"reads", limit.reads == 0.0},
                                                 {"writes", limit.writes == 0.0},
                                                 {"bytes", limit.bytes == 0.0},
                                                 {"watches", limit.watches == 0u}};
    for (const auto& [key, is_zero] : keys) {
      if (!is_zero) continue;
      warnings_.emplace_back(wrong(*table.get(key), "limit." + key,
                                   "0 allows nothing to any user without another table, root included; for "
                                   "no limit, leave the key out")
                                 .text());
    }
  }

  Status read_quota(const toml::table& table) {
    if (quotas_.size() == PrefixQuota::kMaxCount)
      return wrong(
          table, "quota",
          "there may be at most " + std::to_string(PrefixQuota::kMaxCount) + "; use shorter prefixes");
    PrefixQuota quota;
    Status status = check_keys(table, "quota.", {"prefix", "name", "size", "keys", "enforce"});
    if (status.ok()) status = read_name(table, &quota.name);
    if (status.ok()) status = read_prefix(table, &quota.prefix);
    if (status.ok()) status = read_count(table, "quota", "keys", &quota.keys);
    if (status.ok()) status = read_enforce(table, "quota", &quota.enforce);
    if (!status.ok()) return status;
    if (const toml::node* node = table.get("size")) {
      const std::optional<double> size = size_of(*node);
      if (!size || !std::isfinite(*size) || *size < 0 || *size > 0x1p62)
        return wrong(*node, "quota.size",
                     R"(must be a number of bytes, such as 500_000, "500 MB" or "2 GiB")");
      quota.size = std::llround(*size);
    }
    if (!quota.size && !quota.keys) return wrong(table, "quota", "limits nothing; add size or keys");
    quotas_.push_back(std::move(quota));
    return {};
  }

  Status read_name(const toml::table& table, std::string* name) {
    const toml::node* node = table.get("name");
    if (node == nullptr) return {};
    if (Status s = read_text(table, "quota", "name", name); !s.ok()) return s;
    if (Status s = check_label(*node, "quota.name", *name); !s.ok()) return s;
    if (name->find_first_not_of("0123456789") == std::string::npos)
      return wrong(*node, "quota.name", "must not be a number, which stands for a quota without a name");
    if (std::ranges::count(quotas_, *name, &PrefixQuota::name) != 0)
      return wrong(*node, "quota.name", in_quotes(*name) + " is the name of another quota");
    return {};
  }

  // A metric's label could not tell control characters apart.
  Status check_label(const toml::node& node, const std::string& key, const std::string& text) const {
    if (text.size() <= PrefixQuota::kMaxPrefixBytes &&
        std::ranges::none_of(text, [](uint8_t c) { return c < ' '; }))
      return {};
    return wrong(node, key,
                 "must have at most " + std::to_string(PrefixQuota::kMaxPrefixBytes) +
                     " bytes, and no control characters");
  }

  Status read_prefix(const toml::table& table, std::string* prefix) {
    const toml::node* node = table.get("prefix");
    if (node == nullptr) return wrong(table, "quota", R"(needs a prefix, such as prefix = "/app/")");
    if (Status s = read_text(table, "quota", "prefix", prefix); !s.ok()) return s;
    if (Status s = check_label(*node, "quota.prefix", *prefix); !s.ok()) return s;
    warn_of_pattern(*node, "quota.prefix", *prefix);
    for (const PrefixQuota& other : quotas_) {
      if (other.prefix.starts_with(*prefix) || prefix->starts_with(other.prefix))
        return wrong(
            *node, "quota.prefix",
            in_quotes(*prefix) + " overlaps " + in_quotes(other.prefix) + "; a key can have only one quota");
    }
    return {};
  }

  // Such a name is possible, so it is no error. A distinguished name of LDAP has commas too.
  void warn_of_pattern(const toml::node& node, const std::string& key, const std::string& name) {
    const auto has = [&name](char c) { return name.find(c) != std::string::npos; };
    if (has('*') || (has(',') && !has('=')))
      warnings_.emplace_back(
          wrong(node, key,
                in_quotes(name) + " is taken literally, not as a pattern or a list; write a table for each")
              .text());
  }

  Status read_count(const toml::table& table, const std::string& name, const std::string& key,
                    std::optional<uint64_t>* out) const {
    const toml::node* node = table.get(key);
    if (node == nullptr) return {};
    if (!node->is_integer() || node->as_integer()->get() < 0)
      return wrong(*node, name + "." + key, "must be a whole number from 0 on, without quotes");
    *out = node->as_integer()->get();
    return {};
  }

  Status read_enforce(const toml::table& table, const std::string& name, bool* out) const {
    const toml::node* node = table.get("enforce");
    if (node == nullptr) return {};
    if (!node->is_boolean()) return wrong(*node, name + ".enforce", "must be true or false, without quotes");
    *out = node->as_boolean()->get();
    return {};
  }

  Status read_subject(const toml::table& table, CallerLimit* limit) {
    constexpr std::array kKeys = {"user", "role", "address"};  // as CallerLimit::Subject
    const auto is_given = [&table](const char* key) { return table.contains(key); };
    if (std::ranges::count_if(kKeys, is_given) != 1)
      return wrong(table, "limit", "must name exactly one of user, role and address");
    const auto* const key = std::ranges::find_if(kKeys, is_given);
    limit->subject = static_cast<CallerLimit::Subject>(key - kKeys.begin());
    if (Status s = read_text(table, "limit", *key, &limit->name); !s.ok()) return s;

    const toml::node& node = *table.get(*key);
    if (limit->subject == CallerLimit::Subject::kRole && limit->name == CallerLimit::kAnyUser)
      return wrong(node, "limit.role", R"(has no wildcard; write user = "*")");
    if (limit->name != CallerLimit::kAnyUser)
      warn_of_pattern(node, std::string("limit.") + *key, limit->name);
    bool is_new = names_.emplace(limit->subject, limit->name).second;
    if (limit->subject == CallerLimit::Subject::kAddress) {
      const std::optional<Network> network = parse_network(limit->name);
      if (!network)
        return wrong(
            node, "limit.address",
            in_quotes(limit->name) + R"( is not of the form "10.0.0.7", "10.0.0.0/8" or "fd00::/8")");
      is_new = networks_->limits.emplace(*network, limits_.size()).second;
      networks_->lengths.insert(network->bits);
    }
    if (is_new) return {};
    return wrong(node, std::string("limit.") + *key,
                 in_quotes(limit->name) + " is listed twice; join the tables");
  }

  Status read_rate(const toml::table& table, const std::string& key, std::optional<double>* out) const {
    const toml::node* node = table.get(key);
    if (node == nullptr) return {};
    const bool is_size = key == "bytes";
    *out = is_size ? size_of(*node) : node->value<double>();
    if (*out && std::isfinite(**out) && **out >= 0) return {};
    return wrong(*node, "limit." + key,
                 is_size ? R"(must be the bytes per second, such as 5_000_000, "5 MB" or "5 MiB")"
                         : "must be the calls per second: a number from 0 on, without quotes");
  }

  std::vector<CallerLimit> limits_;
  std::vector<PrefixQuota> quotas_;
  std::vector<std::string> warnings_;
  std::set<std::pair<CallerLimit::Subject, std::string>> names_;
  const std::shared_ptr<Networks> networks_ = std::make_shared<Networks>();
};

// The parser recurses for each part of a dotted key, at each of up to 256 levels of nesting.
Status check_dots(const std::string& text, const std::string& file) {
  constexpr ptrdiff_t kMaxDots = 32;
  size_t number = 0;
  const size_t begin = text.starts_with("\xef\xbb\xbf") ? 3 : 0;  // a byte order mark
  for (const std::string& line : split(with_unix_line_ends(text.substr(begin)), '\n')) {
    ++number;
    if (!trimmed(line).starts_with('#') && std::ranges::count(line, '.') > kMaxDots)
      return {plugin::Code::kInvalid, file + ":" + std::to_string(number) + ": has more than " +
                                          std::to_string(kMaxDots) +
                                          " dots; put each key on a line of its own"};
  }
  return {};
}

}  // namespace

Status parse_limits(const std::string& text, const std::string& file, CallerLimits* out) {
  if (Status s = check_dots(text, file); !s.ok()) return s;
  return parse_toml(text, file, [&](const toml::table& root) { return LimitsReader(file).read(root, out); });
}

}  // namespace quorate::host
