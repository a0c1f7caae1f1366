#include "libs/settings/source_flags.h"

#include <algorithm>
#include <boost/algorithm/string/replace.hpp>
#include <filesystem>

#include "libs/settings/config_file.h"

namespace quorate::host {
namespace {

using plugin::Status;

constexpr std::pair<const char*, const char*> kTlsFlags[] = {
    {"standby-trusted-ca-file", "peer-trusted-ca-file"},
    {"standby-cert-file", "peer-client-cert-file"},
    {"standby-key-file", "peer-client-key-file"}};

bool has_secure_url(const Config& config) {
  std::vector<Url> urls;
  return parse_urls(config.values.text("standby-of"), &urls).ok() &&
         std::any_of(urls.begin(), urls.end(), [](const Url& url) { return url.is_secure(); });
}

Status check_together(const FlagValues& values, const std::string& one, const std::string& other) {
  if (values.text(one).empty() == values.text(other).empty()) return {};
  return invalid("--" + one + " and --" + other + " must be given together");
}

Status read_urls(const Config& config, std::vector<std::string>* out) {
  std::vector<Url> urls;
  if (Status s = parse_urls(config.values.text("standby-of"), &urls); !s.ok())
    return invalid(std::string("--standby-of: ") + s.text());
  *out = texts_of(urls);
  // Ignoring it would make a writable copy of the source.
  if (out->empty() && config.values.get("standby-of").source == FlagSource::kFlag)
    return invalid("--standby-of is empty; name the source's client URLs, or remove the flag");
  for (const std::string& url : *out) {
    if (std::count(config.node.client_urls.begin(), config.node.client_urls.end(), url) != 0)
      return invalid("--standby-of: " + url + " is this member's own URL; name the source's client URLs");
  }
  return {};
}

}  // namespace

Status read_standby_flags(Config* config) {
  const FlagValues& values = config->values;
  StandbyOptions& standby = config->node.standby;
  if (Status s = read_urls(*config, &standby.urls); !s.ok()) return s;
  for (const FlagRow& row : kFlags) {
    if (standby.urls.empty() && std::string_view(row.name).starts_with("standby-") &&
        values.text(row.name) != row.default_text)
      return invalid(std::string("--") + row.name + " requires --standby-of");
  }
  if (Status s = check_together(values, "standby-user", "standby-password-file"); !s.ok()) return s;
  if (Status s = check_together(values, "standby-cert-file", "standby-key-file"); !s.ok()) return s;
  for (const auto& [flag, option] : kTlsFlags) {
    if (!values.text(flag).empty() && !has_secure_url(*config))
      return invalid(std::string("--") + flag +
                     " has no effect, because no URL of --standby-of begins with https");
  }
  const int64_t interval_ns = values.signed_number("standby-compare-interval");
  if (interval_ns < 0 || (interval_ns != 0 && interval_ns < 1'000'000'000))
    return invalid("--standby-compare-interval must be 0 or at least 1s");
  standby.compare_interval_ns = static_cast<uint64_t>(interval_ns);
  standby.user = values.text("standby-user");
  if (standby.user.empty()) return {};
  const std::string& path = values.text("standby-password-file");
  const std::optional<std::string> password = read_line_file(path);
  if (!password || password->empty())
    return invalid("--standby-password-file: " + path + " is empty or cannot be read");
  standby.password = *password;
  return {};
}

std::optional<PluginRequest> source_tls_plugin(const Config& config) {
  if (!has_secure_url(config)) return std::nullopt;
  PluginRequest request;
  request.name = "tls";
  for (const auto& [flag, option] : kTlsFlags) {
    std::error_code ignored;  // the plugin reports a path that it cannot use
    if (const std::string& path = config.values.text(flag); !path.empty())
      request.options.emplace_back(option, std::filesystem::absolute(path, ignored).string());
  }
  return request;
}

Status with_standby_flag_names(const Status& status) {
  std::string text = status.text();
  for (const char* prefix : {"--peer-client-", "--peer-"}) boost::replace_all(text, prefix, "--standby-");
  return status.ok() ? status : Status(status.code(), text);
}

}  // namespace quorate::host
