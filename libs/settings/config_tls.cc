#include "libs/settings/config_tls.h"

#include <algorithm>
#include <filesystem>

#include "libs/settings/flags_values.h"
#include "quorate/plugin/options.h"

namespace quorate::host {
namespace {

constexpr char kFromFlags[] = "TLS flags";
constexpr const char* kPaths[] = {"cert-file",
                                  "key-file",
                                  "client-cert-file",
                                  "client-key-file",
                                  "trusted-ca-file",
                                  "client-crl-file",
                                  "peer-cert-file",
                                  "peer-key-file",
                                  "peer-client-cert-file",
                                  "peer-client-key-file",
                                  "peer-trusted-ca-file",
                                  "peer-crl-file"};
constexpr const char* kSwitches[] = {"client-cert-auth", "auto-tls", "peer-client-cert-auth", "peer-auto-tls",
                                     "peer-skip-client-san-verification"};
constexpr const char* kLists[] = {"client-cert-allowed-cn", "client-cert-allowed-hostname",
                                  "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "cipher-suites"};

std::string absolute(const std::string& path) {
  std::error_code error;
  const std::filesystem::path made = std::filesystem::absolute(path, error);
  return error ? path : made.string();
}

// What a self-signed certificate is valid for: where the member listens, and what it tells others to dial.
std::string hosts_of(std::vector<Url> urls, const std::vector<std::string>& advertised) {
  for (const std::string& text : advertised)
    if (Url url; parse_url(text, &url).ok()) urls.push_back(std::move(url));
  std::vector<std::string> hosts;
  for (const Url& url : urls)
    if (std::find(hosts.begin(), hosts.end(), url.server_name()) == hosts.end())
      hosts.push_back(url.server_name());
  return join_list(hosts);
}

void set_option(PluginChoice* choice, const std::string& name, const std::string& value) {
  if (value.empty()) return;
  auto& options = choice->request.options;
  for (size_t i = 0; i < options.size(); ++i) {
    if (options[i].first != name) continue;
    options[i].second = value;
    choice->option_where[i] = kFromFlags;
    return;
  }
  options.emplace_back(name, value);
  choice->option_where.emplace_back(kFromFlags);
}

// From a flag or from plugins.toml.
bool has_tls_option(const PluginsConfig& plugins, std::string_view name) {
  for (const PluginChoice& choice : plugins.auth) {
    for (const auto& [key, value] : choice.request.options) {
      const plugin::Option option{{key.data(), key.size()}, {value.data(), value.size()}};
      if (choice.request.name == "tls" && plugin::name_of(option) == name)
        return !value.empty() && value != "false";
    }
  }
  return false;
}

bool has_tls(const std::vector<Url>& urls) { return std::ranges::any_of(urls, &Url::is_secure); }

}  // namespace

void add_tls_options(const Config& config, PluginsConfig* plugins) {
  const FlagValues& values = config.values;
  for (PluginChoice& choice : plugins->auth) {
    if (choice.request.name != "tls") continue;
    for (const char* name : kPaths)
      if (!values.text(name).empty()) set_option(&choice, name, absolute(values.text(name)));
    for (const char* name : kSwitches)
      if (values.boolean(name)) set_option(&choice, name, "true");
    for (const char* name : kLists) set_option(&choice, name, join_list(values.list(name)));
    for (const char* name : {"tls-min-version", "tls-max-version"})
      if (values.text(name) != flag_row(name).default_text) set_option(&choice, name, values.text(name));
    std::vector<Url> listen = config.listen_client;
    listen.insert(listen.end(), config.listen_client_http.begin(), config.listen_client_http.end());
    listen.insert(listen.end(), config.listen_metrics.begin(), config.listen_metrics.end());
    if (values.boolean("auto-tls"))
      set_option(&choice, "auto-tls-hosts", hosts_of(listen, config.node.client_urls));
    if (values.boolean("peer-auto-tls"))
      set_option(&choice, "peer-auto-tls-hosts", hosts_of(config.listen_peer, config.node.peer_urls));
    if (!values.boolean("auto-tls") && !values.boolean("peer-auto-tls")) continue;
    set_option(&choice, "auto-tls-dir", absolute(config.node.data_directory + "/fixtures"));
    // In etcd's YAML file, 0 means the default.
    const char* const years = "self-signed-cert-validity";
    if (values.get(years).given() &&
        (values.number(years) != 0 || values.get(years).source != FlagSource::kFile))
      set_option(&choice, years, std::to_string(values.number(years)));
  }
}

bool requires_client_certificates(const PluginsConfig& plugins) {
  return has_tls_option(plugins, "client-cert-auth") || has_tls_option(plugins, "trusted-ca-file");
}

bool has_peer_ca(const PluginsConfig& plugins) {
  for (const PluginChoice& auth : plugins.auth)
    for (const auto& [name, value] : auth.request.options)
      if (name == "peer-trusted-ca-file" && !value.empty()) return true;
  return false;
}

plugin::Status check_client_certificates(const Config& config, const PluginsConfig& plugins) {
  const auto refuse = [](const std::string& flag, const char* why) {
    return plugin::Status(plugin::Code::kInvalid, "--" + flag + ": " + why + ", or remove the setting");
  };
  constexpr char kNoTls[] =
      "no client URL has TLS, so clients without a certificate would be served; use https in "
      "--listen-client-urls and --advertise-client-urls";
  const bool has_auth = has_tls_option(plugins, "client-cert-auth");
  const bool has_ca = has_tls_option(plugins, "trusted-ca-file");
  if (!has_tls(config.listen_client) && !has_tls(config.listen_client_http)) {
    if (has_auth) return refuse("client-cert-auth", kNoTls);
    // The CA may be for the metrics. Or a template always names it, and sets --client-cert-auth=false.
    if (has_ca && !has_tls(config.listen_metrics) && !config.values.get("client-cert-auth").given())
      return refuse("trusted-ca-file", kNoTls);
  }
  if (has_auth && !has_ca)
    return refuse("client-cert-auth",
                  "a certificate from any CA of the system would be accepted; name your clients' CAs in "
                  "--trusted-ca-file");
  for (const char* flag : {"client-cert-allowed-cn", "client-cert-allowed-hostname"}) {
    if (!has_ca && has_tls_option(plugins, flag))
      return refuse(flag,
                    "clients need no certificate, so it would keep nobody out; name their CAs in "
                    "--trusted-ca-file");
  }
  return {};
}

void warn_of_plaintext_listeners(Config* config) {
  const FlagValues& values = config->values;
  const auto warn = [&](const std::string& prefix, const std::vector<Url>& urls) {
    if (values.text(prefix + "cert-file").empty() && values.text(prefix + "trusted-ca-file").empty() &&
        !values.boolean(prefix + "auto-tls") && !values.boolean(prefix + "client-cert-auth"))
      return;
    for (const Url& url : urls)
      if (!url.is_secure())
        config->notices.push_back({Notice::Level::kWarn,
                                   "the TLS flags do not apply to this URL; use https or unixs to protect it",
                                   {{"url", url.text}}});
  };
  warn("", config->listen_client);
  warn("", config->listen_client_http);
  warn("peer-", config->listen_peer);
}

}  // namespace quorate::host
