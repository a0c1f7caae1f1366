#include "libs/settings/plugins_toml.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <set>
#include <sstream>

#include "base/strings.h"
#include "libs/settings/config_file.h"
#include "libs/settings/flags_values.h"
#include "libs/settings/toml_reader.h"
#include "quorate/plugin/options.h"

namespace quorate::host {

using plugin::Code;
using plugin::Kind;
using plugin::ListenerRole;
using plugin::Status;

namespace {

constexpr char kBuiltIn[] = "built in";

struct Role {
  const char* name;
  ListenerRole role;
};
constexpr Role kRoles[] = {{"client", ListenerRole::kClient}, {"peer", ListenerRole::kPeer}};

PluginChoice builtin(Kind kind, const char* name) {
  PluginChoice choice;
  choice.request.kind = kind;
  choice.request.name = name;
  choice.where = kBuiltIn;
  return choice;
}

std::string options_advice(const std::string& section) {
  return "an option of the plugin belongs below [" + section + ".options]";
}

constexpr char kTransportsAdvice[] =
    "a list of transports replaces the default, so also list transport-grpc and transport-http";

// For [transport.options] or [auth.options] without their entry, and for single brackets.
std::string list_advice(const std::string& section) {
  return "is not a list of tables: begin each entry with [[" + section + "]] and its plugin";
}

std::string spelling_advice(Kind kind, std::string given) {
  given = lower_case(given);
  Kind other{};
  std::string name;
  const bool has_kind = split_plugin_name(given, &other, &name);
  if (has_kind && other != kind)
    return std::string("; it belongs in ") +
           (other == Kind::kStorage ? "[storage]" : std::string("[[") + plugin::kind_name(other) + "]]");
  if (given.find_first_of("/.") != std::string::npos) return "; a library's file belongs in the key path";
  // The kind may be there already, as behind "lib".
  if (!has_kind && given.find(plugin::kind_name(kind)) != std::string::npos)
    return "; `quorate plugin list --all` prints the names";
  return "; write plugin = " + in_quotes(has_kind ? given : full_plugin_name(kind, given));
}

class Reader : TomlReader {
 public:
  Reader(const std::string& file, PluginsConfig* out) : TomlReader(file), out_(out) {}

  Status read(const toml::table& root) {
    if (Status s = check_keys(root, "", {"storage", "transport", "peer", "auth"}); !s.ok()) return s;
    if (Status s = read_storage(root); !s.ok()) return s;
    if (Status s = read_transports(root); !s.ok()) return s;
    if (Status s = read_auth(root); !s.ok()) return s;
    const Status status = read_peer(root);
    return status.ok() ? check_clients() : status;
  }

 private:
  Status read_storage(const toml::table& root) {
    const toml::node* node = root.get("storage");
    if (node == nullptr) return {};
    if (!node->is_table()) return wrong(*node, "storage", "is not a table: [storage]");
    const toml::table& table = *node->as_table();
    if (Status s =
            check_keys(table, "storage.", {"plugin", "path", "sha256", "options"}, options_advice("storage"));
        !s.ok())
      return s;
    if (table.size() == 1 && table.contains("options")) {  // of the default engine
      out_->storage.where = place(table.get("options")->source());
      out_->storage.request.config_folder = folder();
      return read_all_options(table, "storage", &out_->storage);
    }
    out_->storage = {};
    return read_plugin(table, "storage", Kind::kStorage, &out_->storage);
  }

  Status read_transports(const toml::table& root) {
    const toml::node* node = root.get("transport");
    if (node == nullptr) return {};
    if (!node->is_array_of_tables())
      return wrong(*node, "transport", list_advice("transport") + "; " + kTransportsAdvice);
    out_->transports.clear();
    for (const toml::node& item : *node->as_array()) {
      const toml::table& table = *item.as_table();
      if (Status s = check_keys(table, "transport.", {"plugin", "path", "sha256", "options", "listeners"},
                                options_advice("transport"));
          !s.ok())
        return s;
      PluginChoice choice;
      if (Status s = read_plugin(table, "transport", Kind::kTransport, &choice); !s.ok()) return s;
      if (Status s = read_listeners(table, &choice); !s.ok()) return s;
      for (const PluginChoice& other : out_->transports)
        if (other.request.name == choice.request.name)
          return wrong(*table.get("plugin"), "transport.plugin",
                       "\"transport-" + choice.request.name + "\" is listed twice");
      out_->transports.push_back(std::move(choice));
    }
    return {};
  }

  // The built-in auth-tls stays unless the file lists it, so that adding a plugin never turns TLS off.
  Status read_auth(const toml::table& root) {
    const toml::node* node = root.get("auth");
    if (node == nullptr) return {};
    if (!node->is_array_of_tables()) return wrong(*node, "auth", list_advice("auth"));
    std::vector<PluginChoice> listed;
    const auto is_listed = [&listed](const PluginChoice& choice) {
      return std::any_of(listed.begin(), listed.end(), [&](const PluginChoice& other) {
        return other.request.name == choice.request.name;
      });
    };
    for (const toml::node& item : *node->as_array()) {
      const toml::table& table = *item.as_table();
      if (Status s =
              check_keys(table, "auth.", {"plugin", "path", "sha256", "options"}, options_advice("auth"));
          !s.ok())
        return s;
      PluginChoice choice;
      if (Status s = read_plugin(table, "auth", Kind::kAuth, &choice); !s.ok()) return s;
      if (is_listed(choice))
        return wrong(*table.get("plugin"), "auth.plugin",
                     "\"auth-" + choice.request.name + "\" is listed twice");
      listed.push_back(std::move(choice));
    }
    std::erase_if(out_->auth, is_listed);
    out_->auth.insert(out_->auth.begin(), listed.begin(), listed.end());
    return {};
  }

  Status read_plugin(const toml::table& table, const std::string& section, Kind kind,
                     PluginChoice* choice) const {
    PluginRequest& request = choice->request;
    std::string full;
    if (Status s = read_text(table, section, "plugin", &full); !s.ok()) return s;
    if (full.empty())
      return wrong(table, section + ".plugin", "is missing; add plugin = " + in_quotes(section + "-NAME"));
    choice->where = place(table.get("plugin")->source());
    request.kind = kind;
    Kind named{};
    if (!split_plugin_name(full, &named, &request.name) || named != kind)
      return wrong(*table.get("plugin"), section + ".plugin",
                   in_quotes(full) + " is not of the form " + plugin::kind_name(kind) + "-NAME" +
                       spelling_advice(kind, full));
    if (Status s = read_text(table, section, "path", &request.path); !s.ok()) return s;
    request.config_folder = folder();
    if (!request.path.empty()) request.path = (folder() / request.path).lexically_normal().string();
    if (Status s = read_hash(table, section, &request.sha256); !s.ok()) return s;
    return read_all_options(table, section, choice);
  }

  // Relative paths name files beside this one, wherever the process was started.
  std::filesystem::path folder() const { return std::filesystem::absolute(file_).parent_path(); }

  Status read_hash(const toml::table& table, const std::string& section, std::string* out) const {
    if (Status s = read_text(table, section, "sha256", out); !s.ok() || out->empty()) return s;
    // As container tools and `quorate plugin inspect` print it.
    if (constexpr std::string_view kLabel = "sha256:"; out->starts_with(kLabel))
      *out = std::string(trimmed(std::string_view(*out).substr(kLabel.size())));
    if (out->size() == 64 && out->find_first_not_of("0123456789abcdefABCDEF") == std::string::npos) return {};
    return wrong(*table.get("sha256"), section + ".sha256",
                 "is not 64 hexadecimal digits; `quorate plugin inspect FILE` prints them");
  }

  Status read_all_options(const toml::table& table, const std::string& section, PluginChoice* choice) const {
    const toml::node* options = table.get("options");
    if (options == nullptr) return {};
    if (!options->is_table()) return wrong(*options, section + ".options", "is not a table");
    return read_options(*options->as_table(), section + ".options", "", choice);
  }

  Status read_options(const toml::table& table, const std::string& section, const std::string& prefix,
                      PluginChoice* choice) const {
    for (const auto& [key, node] : table) {
      std::string name = prefix + std::string(key.str());
      if (node.is_table()) {
        if (Status s = read_options(*node.as_table(), section, name + ".", choice); !s.ok()) return s;
        continue;
      }
      std::string text;
      if (const toml::array* list = node.as_array()) {
        if (Status s = read_list(*list, std::string(section).append(".").append(name), &text); !s.ok())
          return s;
        name += "[]";
      } else {
        text = text_of(node);
        if (!node.is_string()) choice->non_text_options.insert(name);
      }
      choice->request.options.emplace_back(std::move(name), std::move(text));
      choice->option_where.push_back(place(key.source()));
    }
    return {};
  }

  static std::string text_of(const toml::node& scalar) {
    std::ostringstream text;
    if (const auto* string = scalar.as_string())
      text << string->get();
    else if (const auto* number = scalar.as_integer())
      text << number->get();  // in decimal, also where it was written as 0x10
    else
      scalar.visit([&](const auto& value) { text << value; });
    return text.str();
  }

  // In the form that quorate/plugin/options.h describes.
  Status read_list(const toml::array& list, const std::string& key, std::string* out) const {
    for (const toml::node& item : list) {
      if (!item.is_value()) return wrong(item, key, "has a list or a table in it; items are single values");
      const std::string text = text_of(item);
      if (text.find('\0') != std::string::npos) return wrong(item, key, "has an item with a NUL byte");
      out->append(text).push_back('\0');
    }
    return {};
  }

  Status read_listeners(const toml::table& table, PluginChoice* choice) const {
    const toml::node* node = table.get("listeners");
    if (node == nullptr) return {};
    if (!node->is_array() || node->as_array()->empty())
      return wrong(*node, "transport.listeners", "is not a list of \"client\" and \"peer\"");
    choice->roles.clear();
    for (const toml::node& item : *node->as_array()) {
      std::string word = item.value_or(std::string());
      const Role* found =
          std::find_if(std::begin(kRoles), std::end(kRoles), [&](const Role& r) { return word == r.name; });
      if (found == std::end(kRoles))
        return wrong(item, "transport.listeners", in_quotes(word) + " is neither \"client\" nor \"peer\"");
      if (std::find(choice->roles.begin(), choice->roles.end(), found->role) != choice->roles.end())
        return wrong(item, "transport.listeners", in_quotes(word) + " is listed twice");
      choice->roles.push_back(found->role);
    }
    return {};
  }

  Status check_clients() const {
    for (const PluginChoice& t : out_->transports)
      if (std::find(t.roles.begin(), t.roles.end(), ListenerRole::kClient) != t.roles.end()) return {};
    return Status(Code::kInvalid,
                  out_->transports.front().where +
                      ": transport.listeners: no transport serves clients: one needs \"client\"");
  }

  Status read_peer(const toml::table& root) {
    const toml::node* node = root.get("peer");
    if (node != nullptr && !node->is_table()) return wrong(*node, "peer", "is not a table: [peer]");
    if (node != nullptr) {
      const toml::table& table = *node->as_table();
      if (Status s = check_keys(table, "peer.", {"transport"}); !s.ok()) return s;
      if (Status s = read_text(table, "peer", "transport", &out_->peer_transport); !s.ok()) return s;
    }
    if (node == nullptr) choose_peer_transport();
    for (const PluginChoice& t : out_->transports) {
      if (full_plugin_name(Kind::kTransport, t.request.name) != out_->peer_transport) continue;
      if (std::find(t.roles.begin(), t.roles.end(), ListenerRole::kPeer) != t.roles.end()) return {};
      return Status(Code::kInvalid, t.where + ": transport.listeners: " + in_quotes(out_->peer_transport) +
                                        " is peer.transport, and so needs \"peer\"");
    }
    // Nobody chose one, and there was none to choose.
    if (node == nullptr)
      return Status(Code::kInvalid,
                    out_->transports.front().where +
                        ": transport.listeners: no transport serves members: one needs \"peer\"");
    const toml::node* at = node->as_table()->get("transport");
    return wrong(at == nullptr ? root.source() : at->source(), "peer.transport",
                 in_quotes(out_->peer_transport) + " is not among the transports; " +
                     peer_advice(root.contains("transport")));
  }

  std::string peer_advice(bool has_list) const {
    Kind kind{};
    std::string name;
    if (!split_plugin_name(out_->peer_transport, &kind, &name) || kind != Kind::kTransport)
      return "write its name as in a [[transport]], such as \"transport-tcp\"";
    return "add a [[transport]] for it" + (has_list ? "" : std::string("; ") + kTransportsAdvice);
  }

  // The default, or where that is not loaded, the first that is for members.
  void choose_peer_transport() {
    const PluginChoice* first = nullptr;
    for (const PluginChoice& t : out_->transports) {
      if (full_plugin_name(Kind::kTransport, t.request.name) == out_->peer_transport) return;
      const bool serves = std::find(t.roles.begin(), t.roles.end(), ListenerRole::kPeer) != t.roles.end();
      if (serves && first == nullptr && t.request.name != "http") first = &t;
    }
    if (first != nullptr) out_->peer_transport = full_plugin_name(Kind::kTransport, first->request.name);
  }

  PluginsConfig* out_;
};

// Whoever can edit a file that a group may write must not be able to choose the code that the node runs.
Status check_only_installed(const PluginsConfig& config, const std::string& shared) {
  const std::vector<std::string> folders = default_plugin_folders();
  std::vector<PluginChoice> choices = config.transports;
  choices.push_back(config.storage);
  choices.insert(choices.end(), config.auth.begin(), config.auth.end());
  for (const PluginChoice& choice : choices) {
    const std::string& path = choice.request.path;
    const std::string folder = std::filesystem::path(path).parent_path();
    if (path.empty() || std::find(folders.begin(), folders.end(), folder) != folders.end()) continue;
    std::string text = choice.where;
    text.append(": path: ")
        .append(path)
        .append(" is outside the installed plugin directory, and ")
        .append(shared);
    text.append("; install the plugin in ").append(folders[0]);
    return Status(Code::kInvalid,
                  text.append(", or move this file to a directory that only its owner can write"));
  }
  return {};
}

// Relative to the binary, so that a prefix can be moved.
std::string installed_file() {
  std::error_code error;
  std::filesystem::path binary = std::filesystem::read_symlink("/proc/self/exe", error);
  if (error) return {};
  const std::filesystem::path prefix = binary.parent_path().parent_path(), file = "etc/quorate/plugins.toml";
  // The configuration of what is installed in /usr belongs in /etc.
  return (prefix == "/usr" && !std::filesystem::exists(prefix / file, error) ? "/" / file : prefix / file)
      .string();
}

}  // namespace

PluginsConfig builtin_plugins() {
  PluginsConfig config;
  config.source = kBuiltIn;
  config.storage = builtin(Kind::kStorage, "rocksdb");
  config.transports.push_back(builtin(Kind::kTransport, "grpc"));
  config.transports.push_back(builtin(Kind::kTransport, "http"));
  config.peer_transport = "transport-grpc";
  config.auth.push_back(builtin(Kind::kAuth, "tls"));
  config.auth.back().is_optional = true;
  return config;
}

Status parse_plugins(const std::string& toml, const std::string& file, PluginsConfig* out) {
  *out = builtin_plugins();
  out->source = file;
  out->text = toml;
  // A key may have a table within a table for every two bytes of it, and the parser goes down into each.
  constexpr size_t kMost = 32u << 10;
  if (toml.size() > kMost)
    return Status(Code::kInvalid, file + ": has " + std::to_string(toml.size()) + " bytes; the limit is " +
                                      std::to_string(kMost));
  return parse_toml(toml, file, [&](const toml::table& root) { return Reader(file, out).read(root); });
}

Status find_plugins(const std::string& chosen, const std::string& data_directory, PluginsConfig* out) {
  std::vector<std::string> places;
  if (!chosen.empty())
    places = {chosen};
  else
    places = {data_directory + "/plugins.toml", installed_file()};
  *out = builtin_plugins();
  for (const std::string& place : places) {
    std::string text, shared;
    Status status =
        place.empty() ? Status(Code::kNotFound) : read_trusted_file(place, !chosen.empty(), &text, &shared);
    if (status.code() == Code::kNotFound && chosen.empty()) continue;
    if (!status.ok() && !chosen.empty())
      return Status(status.code(), "--plugins: " + std::string(status.text()));
    // The defaults would drop its [[auth]] plugins in silence.
    if (status.ok() && text.empty())
      return {Code::kInvalid, place +
                                  ": is empty, as after a redirection or a failed copy; restore it from a "
                                  "copy. For the defaults, add a comment line, or delete it"};
    if (status.ok()) status = parse_plugins(text, place, out);
    if (status.ok() && !shared.empty()) status = check_only_installed(*out, shared);
    if (!status.ok()) return status;
    out->shared = std::move(shared);
    break;
  }
  // Where people put the file, although only a binary in /usr looks there.
  const std::string expected = "/etc/quorate/plugins.toml";
  if (std::error_code error; chosen.empty() && expected != places.back() &&
                             std::filesystem::exists(expected, error) &&
                             !std::filesystem::equivalent(expected, out->source, error))
    out->ignored = expected;
  return {};
}

namespace {

std::string describe_option(const std::string& key, const std::string& value) {
  const plugin::Option option{{key.data(), key.size()}, {value.data(), value.size()}};
  if (!plugin::is_list(option)) return key + " = " + in_quotes(value);
  std::string items;
  for (const std::string& item : plugin::items_of(option))
    items.append(items.empty() ? "" : ", ").append(in_quotes(item));
  return std::string(plugin::name_of(option)) + " = [" + items + "]";
}

std::string describe(const PluginChoice& choice, const std::string& section) {
  const PluginRequest& request = choice.request;
  std::string text =
      "plugin = " + in_quotes(full_plugin_name(request.kind, request.name)) + "  # " + choice.where + "\n";
  if (!request.path.empty()) text += "path = " + in_quotes(request.path) + "\n";
  if (!request.sha256.empty()) text += "sha256 = " + in_quotes(request.sha256) + "\n";
  if (request.kind == Kind::kTransport) {
    text += "listeners = [";
    for (ListenerRole role : choice.roles)
      text += std::string(text.back() == '[' ? "" : ", ") +
              (role == ListenerRole::kPeer ? "\"peer\"" : "\"client\"");
    text += "]\n";
  }
  if (!request.options.empty()) text += "[" + section + ".options]\n";
  for (const auto& [key, value] : request.options) text += describe_option(key, value) + "\n";
  return text;
}

// The lines that define a node. Those of a table need not be adjacent.
void collect_lines(const toml::node& node, std::set<size_t>* lines) {
  const toml::source_region& region = node.source();
  lines->insert(region.begin.line);
  if (const toml::table* table = node.as_table()) {
    for (const auto& [key, child] : *table) collect_lines(child, lines);
  } else {
    for (size_t line = region.begin.line; line <= region.end.line; ++line) lines->insert(line);
  }
}

}  // namespace

std::string with_engine(const PluginsConfig& config, const std::string& engine) {
  std::set<size_t> old_lines;
  (void)parse_toml(config.text, config.source, [&](const toml::table& root) {
    if (const toml::node* storage = root.get("storage")) collect_lines(*storage, &old_lines);
    return Status();
  });
  std::istringstream lines(with_unix_line_ends(config.text));
  std::string text, line;
  for (size_t number = 1; std::getline(lines, line); ++number)
    if (!old_lines.contains(number)) text.append(line).append("\n");
  if (!text.empty() && !text.ends_with("\n\n")) text += "\n";
  return text + "[storage]\nplugin = " + in_quotes(full_plugin_name(Kind::kStorage, engine)) + "\n";
}

std::string describe(const PluginsConfig& config) {
  std::string text = "# plugins: " + config.source + "\n[storage]\n" + describe(config.storage, "storage");
  for (const PluginChoice& transport : config.transports)
    text += "\n[[transport]]\n" + describe(transport, "transport");
  for (const PluginChoice& auth : config.auth) text += "\n[[auth]]\n" + describe(auth, "auth");
  return text + "\n[peer]\ntransport = " + in_quotes(config.peer_transport) + "\n";
}

}  // namespace quorate::host
