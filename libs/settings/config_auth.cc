#include "libs/settings/config_auth.h"

#include <algorithm>
#include <cctype>
#include <filesystem>

#include "libs/settings/config_file.h"
#include "quorate/plugin/size.h"

namespace quorate::host {
namespace {

using plugin::Code;
using plugin::Status;

struct TokenFlag {
  bool is_jwt = false;
  std::vector<std::pair<std::string, std::string>> options;
  std::vector<std::string> ignored;  // names of options
};

// "TYPE,NAME=VALUE,...". An error does not show the flag's value, in case somebody has put a key there.
Status parse_token_flag(const std::string& text, TokenFlag* out) {
  if (text.empty()) return {};
  const std::vector<std::string> parts = split_list(text);
  out->is_jwt = parts.front() == "jwt";
  if (!out->is_jwt && parts.front() != "simple")
    return Status(Code::kInvalid, "the token type is not simple or jwt");
  for (size_t i = 1; i < parts.size(); ++i) {
    const size_t equals = parts[i].find('=');
    if (equals == std::string::npos)
      return Status(Code::kInvalid, "option " + std::to_string(i) + " is not of the form NAME=VALUE");
    const std::string name = parts[i].substr(0, equals);
    if (std::any_of(out->options.begin(), out->options.end(), [&](const auto& o) { return o.first == name; }))
      return Status(Code::kInvalid, "the option " + in_quotes(name) + " is given twice");
    if (out->is_jwt && (name == "sign-method" || name == "pub-key" || name == "priv-key" || name == "ttl"))
      out->options.emplace_back(name, parts[i].substr(equals + 1));
    else
      out->ignored.push_back(name);
  }
  return {};
}

void note_adjusted(Config* config, const char* name, uint64_t used) {
  if (config->values.number(name) == used) return;
  config->notices.push_back(
      {Notice::Level::kWarn,
       "flag value is out of range; using another",
       {{"flag", name}, {"value", config->values.text(name)}, {"used", std::to_string(used)}}});
}

// Compose's list of variables and `docker --env-file` keep the quotes around a value.
bool is_yes(std::string value) {
  std::erase_if(value, [](char c) { return c == '"' || c == '\''; });
  value = lower_case(value);
  const std::string_view word = plugin::trim_blanks(value);
  return word == "yes" || word == "y" || word == "on" || word == "true" || word == "1";
}

// Settings by which somebody expects a closed cluster.
std::string find_demand_for_logins(const Environment& environment) {
  for (const auto& [name, value] : environment) {
    if (value.empty()) continue;
    if (name == "ALLOW_NONE_AUTHENTICATION" && !is_yes(value)) return "ALLOW_NONE_AUTHENTICATION=" + value;
    if (name == "QUORATE_ROOT_PASSWORD" || name == "QUORATE_ROOT_PASSWORD_FILE") return name;
  }
  return {};
}

Status read_audit(Config* config) {
  const FlagValues& values = config->values;
  AuditOptions& audit = config->audit;
  audit.output = values.text("audit-log");
  audit.has_reads = values.boolean("audit-log-reads");
  audit.has_results = values.boolean("audit-log-results");
  const auto refuse = [&](const char* flag, const std::string& why) {
    return Status(plugin::Code::kInvalid, values.where(flag) + ": " + why);
  };
  if (audit.has_results && audit.output.empty())
    return refuse("audit-log-results", "there is no audit log; set --audit-log");
  const std::string& rotation = values.text("audit-log-rotation");
  if (rotation.empty()) return {};
  // A rotation renames the path.
  if (audit.output.empty() || audit.is_stream() || audit.output.starts_with("/dev/"))
    return refuse("audit-log-rotation", "only a file can be rotated; give --audit-log one");
  std::vector<std::string> ignored;
  if (const Status s = parse_rotation(rotation, &audit.rotation.emplace(), &ignored); !s.ok())
    return refuse("audit-log-rotation", s.text());
  for (const std::string& key : ignored)
    config->notices.push_back(
        {Notice::Level::kWarn, "key is without effect", {{"key", key}, {"at", "--audit-log-rotation"}}});
  return {};
}

}  // namespace

uint32_t bcrypt_cost(const Config& config) {
  const uint64_t cost = config.values.number("bcrypt-cost");
  return cost >= 4 && cost <= 31 ? static_cast<uint32_t>(cost) : 10;
}

Status read_auth(Config* config) {
  if (Status s = read_audit(config); !s.ok()) return s;
  const FlagValues& values = config->values;
  TokenFlag token;
  if (Status s = parse_token_flag(values.text("auth-token"), &token); !s.ok())
    return Status(s.code(), values.where("auth-token") + ": " + s.text() +
                                "; write simple, or jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=5m");
  for (const std::string& name : token.ignored)
    config->notices.push_back(
        {Notice::Level::kWarn, "key is without effect", {{"key", name}, {"at", "--auth-token"}}});
  note_adjusted(config, "bcrypt-cost", bcrypt_cost(*config));
  constexpr uint64_t kMaxTtlSeconds =
      uint64_t{100} * 365 * 86400;  // a deadline in nanoseconds must not overflow
  const uint64_t given = values.number("auth-token-ttl");
  const uint64_t seconds = given == 0 ? 300 : std::min(given, kMaxTtlSeconds);
  if (given != 0) note_adjusted(config, "auth-token-ttl", seconds);
  config->node.auth_token_ttl_ns = seconds * 1'000'000'000;
  return {};
}

Status read_bitnami_variables(const Environment& environment, Config* config) {
  constexpr char kPlain[] = "ETCD_ROOT_PASSWORD", kFile[] = "ETCD_ROOT_PASSWORD_FILE";
  std::string password, path;
  for (const auto& [name, value] : environment) {
    if (name == kPlain) password = value;
    if (name == kFile) path = value;
    if (name == "ETCD_START_FROM_SNAPSHOT") config->asks_for_snapshot = is_yes(value);
  }
  const std::string where = path.empty() ? kPlain : kFile;
  if (!path.empty()) {
    if (Status s = read_text_file(path, &password); !s.ok()) return {s.code(), where + ": " + s.text()};
    if (password.starts_with("\xef\xbb\xbf")) password.erase(0, 3);
  }
  password.erase(password.find_last_not_of("\r\n") + 1);
  if (password.empty() && path.empty()) {
    config->asks_for_logins = find_demand_for_logins(environment);
    return {};
  }
  if (password.empty())
    return {Code::kInvalid, where + ": " + path + " is empty; write the password into it"};
  constexpr size_t kMaxBytes = 72;  // of bcrypt
  if (password.size() > kMaxBytes || password.find('\0') != std::string::npos)
    return {Code::kInvalid, where + ": the password must be UTF-8 text of at most 72 bytes"};
  if (password.find_first_of("\r\n") != std::string::npos)
    config->root_password_error = where + ": the password has more than one line; keep only the password";
  else if (password.ends_with(' ') || password.ends_with('\t'))
    config->root_password_error = where + ": the password ends in a blank; remove it";
  config->root_password = std::move(password);
  config->notices.push_back(
      {Notice::Level::kInfo, "recognized and used environment variable", {{"variable-name", where}}});
  return {};
}

Status check_new_cluster(const Config& config) {
  if (config.asks_for_snapshot)
    return {Code::kInvalid,
            "ETCD_START_FROM_SNAPSHOT restores nothing, so this member would serve an empty store; name the "
            "snapshot in QUORATE_RESTORE_FROM, or unset the variable"};
  if (!config.root_password_error.empty()) return {Code::kInvalid, config.root_password_error};
  return config.asks_for_logins.empty() ? Status() : Status(Code::kInvalid, missing_logins(config));
}

std::string missing_logins(const Config& config) {
  const bool has_password = config.asks_for_logins.empty();
  return (has_password
              ? "ETCD_ROOT_PASSWORD (or ETCD_ROOT_PASSWORD_FILE) applies only to a cluster's first start"
              : config.asks_for_logins + " does not enable authentication") +
         ", so anyone would be served. For a new cluster, set ETCD_ROOT_PASSWORD on every member. For an "
         "existing one, start without the variable, and run `quoratectl user add root` and `quoratectl auth "
         "enable`. To serve anyone, unset the variable";
}

void add_jwt_options(const Config& config, PluginsConfig* plugins) {
  TokenFlag token;
  if (!parse_token_flag(config.values.text("auth-token"), &token).ok() || !token.is_jwt) return;
  const std::string where = config.values.where("auth-token");
  auto choice = std::find_if(plugins->auth.begin(), plugins->auth.end(),
                             [](const PluginChoice& c) { return c.request.name == "jwt"; });
  if (choice == plugins->auth.end()) {
    choice = plugins->auth.emplace(plugins->auth.begin());
    choice->request.kind = plugin::Kind::kAuth;
    choice->request.name = "jwt";
    choice->where = where;
  }
  for (auto& [name, value] : token.options) {
    if (value.empty()) continue;
    if (name.ends_with("-key")) {
      std::error_code error;
      const std::filesystem::path path = std::filesystem::absolute(value, error);
      if (!error) value = path.string();
    }
    auto& options = choice->request.options;
    size_t i = 0;
    while (i < options.size() && options[i].first != name) ++i;
    options.resize(std::max(options.size(), i + 1));
    choice->option_where.resize(options.size());
    options[i] = {name, value};
    choice->option_where[i] = where;
  }
}

}  // namespace quorate::host
