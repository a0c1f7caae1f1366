// Which source a setting comes from: the command line, the environment or --config-file.
#include <algorithm>

#include "host/config/config.h"
#include "host/config/config_auth.h"

namespace quorate::host {
namespace {

using plugin::Status;

// etcd ignores every flag beside the file. These have no YAML key, or are protections.
bool counts_beside_file(std::string_view flag) {
  constexpr std::string_view kCounting[] = {"config-file",     "plugins",       "check-config",
                                            "restore-from",    "bump-revision", "mark-compacted",
                                            "skip-hash-check", "audit-log",     "client-crl-file",
                                            "peer-crl-file",   "limits-file",   "found-with-majority"};
  return flag.starts_with("standby-") || std::ranges::count(kCounting, flag) != 0;
}

size_t flag_of_variable(const std::string& name) {
  const auto row = std::ranges::find(kFlags, name, env_name);
  return row == kFlags.end() ? kNoFlag : static_cast<size_t>(row - kFlags.begin());
}

// Without values, because one may be a password.
void warn_of_ignored(const CommandLine& line, const Environment& environment, Config* config) {
  std::string names;
  const auto add = [&names](const std::string& name) {
    names.append(names.empty() ? "" : ", ").append(name);
  };
  for (size_t i = 0; i < kFlags.size(); ++i) {
    const FlagValue& flag = line.values.at(i);
    if (flag.given() && config->values.at(i).source != FlagSource::kFlag) add(flag.where);
  }
  for (const auto& [name, value] : line.former) add("--" + name);
  for (const auto& [name, value] : environment) {
    if (value.empty() || name == "ETCD_ROOT_PASSWORD" || name == "ETCD_ROOT_PASSWORD_FILE") continue;
    // An unknown QUORATE_* may be a script's own.
    const size_t flag = flag_of_variable(name);
    if (flag == kNoFlag ? name.starts_with("ETCD_") : config->values.at(flag).where != name) add(name);
  }
  if (names.empty()) return;
  config->notices.push_back(
      {Notice::Level::kWarn,
       "these settings are ignored beside --config-file; set them in the file, or remove them",
       {{"ignored", names}, {"path", config->config_file}}});
}

// The file wins over a flag, and a flag over its variable.
Status read_with_file(const CommandLine& line, const Environment& environment, Config* config) {
  FlagValues& values = config->values;
  for (const auto& [name, value] : environment) {
    const size_t flag = flag_of_variable(name);
    if (value.empty() || flag == kNoFlag || !counts_beside_file(kFlags[flag].name)) continue;
    if (Status s = values.set(flag, value, FlagSource::kEnvironment, name); !s.ok()) return s;
  }
  for (size_t i = 0; i < kFlags.size(); ++i) {
    const FlagValue& flag = line.values.at(i);
    if (!flag.given() || !counts_beside_file(kFlags[i].name)) continue;
    if (i == flag_index("config-file") && flag.text.empty()) continue;
    if (Status s = values.set(i, flag.text, flag.source, flag.where); !s.ok()) return s;
  }
  if (Status s = apply_yaml_file(config->config_file, &values, &config->notices); !s.ok()) return s;
  config->notices.push_back(
      {Notice::Level::kInfo,
       "loaded server configuration, other configuration command line flags and environment "
       "variables will be ignored if provided",
       {{"path", config->config_file}}});
  warn_of_ignored(line, environment, config);
  return {};
}

}  // namespace

FlagError read_config(const std::vector<std::string>& arguments, const Environment& environment,
                      Config* config, Action* action) {
  CommandLine line;
  *action = Action::kRun;
  if (FlagError e = parse_command_line(arguments, &line); !e.ok()) return e;
  config->notices = std::exchange(line.notices, {});
  if (line.help || line.values.boolean("version")) {
    *action = line.help ? Action::kHelp : Action::kVersion;
    return {};
  }
  warn_of_carriage_returns(line.values, environment, &config->notices);
  config->check_only = line.values.boolean("check-config");
  config->config_file = line.values.text("config-file");
  for (const auto& [name, value] : environment) {
    if (config->config_file.empty() && name == "ETCD_CONFIG_FILE") config->config_file = value;
    if (name == "KUBERNETES_SERVICE_HOST") config->is_in_pod = true;
  }
  Status status;
  if (config->config_file.empty()) {
    config->values = line.values;
    if (FlagError e = apply_environment(environment, &config->values, &config->notices); !e.ok()) return e;
    status = apply_former_flags(line.former, &config->values, &config->notices);
  } else {
    status = read_with_file(line, environment, config);
  }
  config->plugins_file = config->values.text("plugins");
  config->check_only = config->values.boolean("check-config");
  if (status.ok()) status = build_config(config);
  if (status.ok()) status = read_root_password(environment, config);
  return status.ok() ? FlagError() : FlagError{1, status.text(), {}};
}

}  // namespace quorate::host
