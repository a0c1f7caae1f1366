// Which source a setting comes from: the command line, the environment or --config-file.
#include <algorithm>
#include <cctype>
#include <filesystem>

#include "base/strings.h"
#include "libs/settings/config.h"
#include "libs/settings/config_auth.h"

namespace quorate::host {
namespace {

using plugin::Status;

// etcd ignores every flag beside the file. These have no YAML key, or are protections.
bool counts_beside_file(std::string_view flag) {
  constexpr std::string_view kCounting[] = {
      "config-file",   "plugins",        "check-config",       "restore-from",
      "bump-revision", "mark-compacted", "skip-hash-check",    "client-crl-file",
      "peer-crl-file", "limits-file",    "found-with-majority"};
  return flag.starts_with("standby-") || flag.starts_with("audit-log") ||
         std::ranges::count(kCounting, flag) != 0;
}

size_t flag_of_variable(const std::string& name) {
  const auto row = std::ranges::find(kFlags, name, env_name);
  return row == kFlags.end() ? kNoFlag : static_cast<size_t>(row - kFlags.begin());
}

// A flag without which a port is less protected than its operator believes.
bool is_protection(const FlagRow& row) {
  const std::string_view name = row.name;
  if (name == "cors" || name == "peer-skip-client-san-verification" || name == "self-signed-cert-validity")
    return false;
  return std::string_view(row.section) == "Security" || name == "client-cert-allowed-cn";
}

// Whether the member does what `text` asks of a flag. A default, which scripts spell out, asks for nothing.
bool is_satisfied(const FlagValues& values, size_t flag, const std::string& text) {
  const FlagRow& row = kFlags[flag];
  if (text.empty() || text == row.default_text || text == "*") return true;
  if (row.type == FlagType::kBool) return values.boolean(row.name) || !parse_bool(text).value_or(true);
  if (std::error_code ignored; std::string_view(row.name).ends_with("-file"))
    return text == values.text(row.name) || std::filesystem::equivalent(text, values.text(row.name), ignored);
  FlagValues asked;
  return asked.set(flag, text, FlagSource::kFlag, "").ok() && asked.list(row.name) == values.list(row.name);
}

Status check_ignored_protections(const CommandLine& line, const Environment& environment,
                                 const Config& config) {
  for (size_t i = 0; i < kFlags.size(); ++i) {
    if (!is_protection(kFlags[i])) continue;
    FlagValue asked = line.values.at(i);
    for (const auto& [name, value] : environment)
      if (!asked.given() && name == env_name(kFlags[i])) asked = {value, FlagSource::kEnvironment, name};
    if (is_satisfied(config.values, i, asked.text)) continue;
    return {plugin::Code::kInvalid, asked.where + " is a security setting that would be ignored beside " +
                                        "--config-file; set " + yaml_key(kFlags[i]) +
                                        " to the same value in " + config.config_file + ", or remove " +
                                        asked.where};
  }
  return {};
}

// etcd's flags have variables that begin with ETCD_, and Quorate's own with QUORATE_.
Status check_prefixes(const Environment& environment, const FlagValues& values) {
  for (size_t i = 0; i < kFlags.size(); ++i) {
    const std::string_view flag = kFlags[i].name;
    if (values.at(i).given() ||
        !(is_protection(kFlags[i]) || flag.starts_with("audit-log") || flag == "limits-file"))
      continue;
    const std::string right = env_name(kFlags[i]);
    const std::string wrong =
        (right.starts_with("ETCD_") ? "QUORATE" : "ETCD") + right.substr(right.find('_'));
    for (const auto& [name, value] : environment)
      if (name == wrong && !is_satisfied(values, i, value))
        return {plugin::Code::kInvalid, std::string(wrong).append(" is not a setting; use ").append(right)};
  }
  return {};
}

// Such a variable may be another program's, so a start says nothing of it.
void warn_of_near_misses(const Environment& environment, Config* config) {
  for (const auto& [name, value] : environment) {
    std::string bare = name;
    bare = upper_case(bare);
    if (bare.starts_with("ETCD_") || bare.starts_with("QUORATE_")) bare.erase(0, bare.find('_') + 1);
    if (value.empty() || bare == "VERSION") continue;
    for (const std::string& meant : {"ETCD_" + bare, "QUORATE_" + bare}) {
      const size_t flag = flag_of_variable(meant);
      if (flag == kNoFlag || kFlags[flag].type == FlagType::kIgnored || meant == name) continue;
      config->notices.push_back({Notice::Level::kWarn,
                                 "a variable is not a setting, but resembles one",
                                 {{"environment-variable", name}, {"setting", meant}}});
    }
  }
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
  return config->will_serve ? check_ignored_protections(line, environment, *config) : Status();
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
  if (config->check_only) warn_of_near_misses(environment, config);
  if (status.ok()) status = build_config(config);
  if (status.ok() && config->will_serve) status = check_prefixes(environment, config->values);
  if (status.ok()) status = read_bitnami_variables(environment, config);
  return status.ok() ? FlagError() : FlagError{1, status.text(), {}};
}

}  // namespace quorate::host
