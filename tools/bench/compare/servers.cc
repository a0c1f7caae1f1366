#include "compare/servers.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "base/strings.h"
#include "engine/library.h"
#include "libs/io/base/sha256.h"

namespace quorate::bench {
namespace {

namespace fs = std::filesystem;

// Flags that say where a server keeps its data and whom it talks to. Changing one could reach a real cluster.
bool is_reserved(std::string_view name) {
  if (name.starts_with("experimental-")) name.remove_prefix(13);
  for (const std::string_view start : {"listen-", "advertise-", "initial-cluster", "initial-advertise-",
                                       "discovery", "restore-", "migrate-", "log-output", "proxy"})
    if (name.starts_with(start)) return true;
  return name == "name" || name == "data-dir" || name == "wal-dir" || name == "config-file" ||
         name == "plugins";
}

std::vector<std::string> checked_flags(std::vector<std::string> flags, const char* option) {
  for (std::string& flag : flags) {
    flag.erase(0, flag.find_first_not_of('-'));
    const std::string name = flag.substr(0, flag.find('='));
    if (name.empty() || name.find(' ') != std::string::npos)
      throw UsageError(format("--%s takes one flag, as in --%s=--snapshot-count=1000", option, option));
    if (is_reserved(name))
      throw UsageError(format("--%s: compare manages --%s itself", option, name.c_str()));
    flag.insert(0, "--");
  }
  return flags;
}

std::string find_binary(const std::string& name) {
  std::vector<std::string> folders = {"."};
  if (const char* path = getenv("PATH"); path != nullptr && name.find('/') == std::string::npos)
    folders = split(path, ':');
  for (const std::string& folder : folders) {
    const fs::path candidate = fs::path(folder) / name;
    std::error_code error;
    if (access(candidate.c_str(), X_OK) == 0 && fs::is_regular_file(candidate, error))
      return fs::canonical(candidate);
  }
  throw UsageError(format("no program '%s'; check --quorate and --etcd", name.c_str()));
}

// Every value is written as a string, as plugins receive it.
std::string toml_string(std::string_view text) {
  std::string out = "\"";
  for (const char c : text) {
    const bool plain = c != '"' && c != '\\' && c != 0x7f && static_cast<uint8_t>(c) >= ' ';
    out += plain ? std::string(1, c) : format("\\u%04x", c);
  }
  return out + '"';
}

fs::path plugin_folder_of(const std::string& binary) {
  return fs::path(binary).parent_path().parent_path() / QUORATE_INSTALL_PLUGINS;
}

// NAME or NAME:KEY=VALUE:KEY=VALUE, with or without the kind before the name. The path of a library may stand
// for NAME.
struct PluginChoice {
  PluginChoice(const std::string& kind, const std::string& text)
      : label(text.starts_with(kind) ? text.substr(kind.size()) : text) {
    const std::vector<std::string> parts = split(label, ':');
    if (parts.empty()) throw UsageError(format("'%s' names no plugin", text.c_str()));
    const std::string stem = fs::path(parts[0]).stem(), before_name = "lib" + kind;
    const bool is_file = parts[0].ends_with(".so") && stem.starts_with(before_name);
    if (parts[0].ends_with(".so") && !is_file)
      throw UsageError(
          format("the file '%s' must be named %sNAME.so", parts[0].c_str(), before_name.c_str()));
    const std::string name = is_file ? stem.substr(before_name.size()) : parts[0];
    label.replace(0, parts[0].size(), name);
    if (is_file) path = fs::absolute(text.substr(0, text.find(':')));
    plugin = kind + (is_file ? name_in_library(path).value_or(name) : name);
    std::string options;
    for (size_t i = 1; i < parts.size(); ++i) {
      const size_t equals = parts[i].find('=');
      if (equals == std::string::npos)
        throw UsageError(format("the option '%s' of %s must be KEY=VALUE", parts[i].c_str(), plugin.c_str()));
      options += format("%s%s = %s", i == 1 ? "" : ", ", toml_string(parts[i].substr(0, equals)).c_str(),
                        toml_string(parts[i].substr(equals + 1)).c_str());
    }
    toml = format("plugin = %s\n", toml_string(plugin).c_str());
    settings.assign(parts.begin() + 1, parts.end());
    if (is_file) toml += format("path = %s\n", toml_string(path).c_str());
    if (!options.empty()) toml += format("options = { %s }\n", options.c_str());
  }

  std::string library_for(const std::string& binary) const {
    return path.empty() ? (plugin_folder_of(binary) / ("lib" + plugin + ".so")).string() : path;
  }

  std::string label, plugin, path, toml;
  std::vector<std::string> settings;
};

// Clients always need gRPC and HTTP; the chosen transport is the one between members.
std::string plugins_toml(const PluginChoice& engine, const PluginChoice& transport) {
  std::string toml = "[storage]\n" + engine.toml + "[[transport]]\n" + transport.toml;
  for (const char* plugin : {"transport-grpc", "transport-http"})
    if (transport.plugin != plugin) toml += format("[[transport]]\nplugin = \"%s\"\n", plugin);
  return toml + "[peer]\ntransport = " + toml_string(transport.plugin) + "\n";
}

std::vector<std::string> durable_engines(const std::string& binary, const std::string& scratch) {
  const fs::path folder = plugin_folder_of(binary);
  std::set<std::string> names;
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(folder, error)) {
    const std::string stem = entry.path().stem();
    if (!stem.starts_with("libstorage-") || entry.path().extension() != ".so") continue;
    const std::string description = output_of({binary, "plugin", "inspect", entry.path()}, scratch);
    if (field_of(description, "capabilities").find("volatile") == std::string::npos)
      names.insert(stem.substr(11));
  }
  if (names.empty())
    throw Failure(format("no durable engine in %s; name one with --engines", folder.c_str()));
  std::vector<std::string> engines;
  if (names.erase("rocksdb") == 1) engines.emplace_back("rocksdb");  // the default is the baseline
  engines.insert(engines.end(), names.begin(), names.end());
  return engines;
}

std::vector<std::string> list_of(const Arguments& arguments, const char* flag) {
  std::vector<std::string> items;
  for (const std::string& list : arguments.all(flag))
    for (const std::string& item : split(list, ',')) items.push_back(item);
  return items;
}

std::string identity_of_file(const std::string& path) {
  struct stat info {};
  if (stat(path.c_str(), &info) != 0) return {};
  return format("%lu %ld.%ld", info.st_ino, info.st_mtim.tv_sec, info.st_mtim.tv_nsec);
}

void add_file(Server& server, const std::string& name, const std::string& path) {
  server.files[path] = identity_of_file(path);
  server.sha256[name] = sha256_of_file(path);
}

// [LABEL=]PATH, with the flags that all servers get.
Server base_server(const std::string& text, const std::string& fallback_name, const Arguments& arguments,
                   const char* own_flags, const std::string& scratch) {
  const size_t equals = text.find('=');
  const bool labelled = equals != std::string::npos && equals < text.find('/');
  Server server;
  server.name = labelled ? text.substr(0, equals) : fallback_name;
  server.flags = {"--log-level=error", "--quota-backend-bytes=68719476736"};
  for (const char* option : {"server-flag", own_flags})
    for (const std::string& flag : checked_flags(arguments.all(option), option)) server.flags.push_back(flag);
  server.binary = find_binary(labelled ? text.substr(equals + 1) : text);
  add_file(server, "server", server.binary);
  for (const std::string& line : split(output_of({server.binary, "--version"}, scratch), '\n'))
    server.version.append(server.version.empty() ? "" : "; ").append(line);
  return server;
}

// One server for each value of --vary, or `server` alone.
std::vector<Server> variants_of(const Server& server, const Arguments& arguments) {
  if (!arguments.given("vary")) return {server};
  const std::string flag = checked_flags({arguments.text("vary")}, "vary")[0];
  const size_t equals = flag.find('=');
  std::vector<Server> variants;
  for (const std::string& value : split(equals == std::string::npos ? "" : flag.substr(equals + 1), ',')) {
    Server& variant = variants.emplace_back(server);
    variant.flags.push_back(flag.substr(0, equals + 1).append(value));
    variant.name.append(" ").append(variant.flags.back().substr(2));
  }
  if (variants.empty()) throw UsageError("--vary takes a flag and its values, as in --vary=--io-threads=0,2");
  return variants;
}

std::vector<Server> with_unique_names(std::vector<Server> servers) {
  // The same server twice shows how noisy the machine is.
  std::map<std::string, int> uses;
  for (Server& server : servers)
    if (const int use = ++uses[server.name]; use > 1) server.name += format(" (%d)", use);
  return servers;
}

}  // namespace

std::vector<Server> servers_of(const Arguments& arguments, const std::string& scratch) {
  std::vector<Server> servers;
  for (const std::string& etcd : arguments.all("etcd"))
    servers.push_back(base_server(etcd, "etcd", arguments, "etcd-flag", scratch));
  std::vector<std::string> binaries = arguments.all("quorate");
  if (binaries.empty()) binaries.push_back(fs::read_symlink("/proc/self/exe").replace_filename("quorate"));
  std::vector<std::string> transports = list_of(arguments, "transports");
  if (transports.empty()) transports.emplace_back("grpc");
  for (size_t i = 0; i < binaries.size(); ++i) {
    Server base = base_server(binaries[i], binaries.size() > 1 ? format("quorate%zu", i + 1) : "", arguments,
                              "quorate-flag", scratch);
    if (arguments.on("no-cache")) base.flags.emplace_back("--cache-bytes=0");
    std::vector<std::string> engines = list_of(arguments, "engines");
    if (engines.empty()) engines = durable_engines(base.binary, scratch);
    for (const std::string& engine_text : engines) {
      for (const std::string& transport_text : transports) {
        const PluginChoice engine("storage-", engine_text), transport("transport-", transport_text);
        Server server = base;
        server.plugins = plugins_toml(engine, transport);
        for (const PluginChoice& one : {PluginChoice("auth-", "tls"), PluginChoice("transport-", "grpc"),
                                        PluginChoice("transport-", "http"), transport, engine})
          add_file(server, one.plugin, one.library_for(base.binary));
        server.name.append(base.name.empty() ? "" : " ").append(engine.label);
        if (arguments.given("transports")) server.name.append(" ").append(transport.label);
        for (Server& variant : variants_of(server, arguments)) servers.push_back(std::move(variant));
      }
    }
  }
  return with_unique_names(std::move(servers));
}

std::vector<Server> engines_of(const Arguments& arguments, const std::string& scratch) {
  const fs::path self = fs::read_symlink("/proc/self/exe");
  std::vector<std::string> engines = list_of(arguments, "engines");
  if (engines.empty()) engines = durable_engines(self.parent_path() / "quorate", scratch);
  std::vector<Server> servers;
  for (const std::string& text : engines) {
    const PluginChoice engine("storage-", text);
    Server& server = servers.emplace_back(Server{engine.label, self, {}, {}, "[storage]\n" + engine.toml});
    server.engine = engine.settings;
    server.engine.insert(server.engine.begin(), engine.library_for(self));
    add_file(server, engine.plugin, server.engine[0]);
  }
  return with_unique_names(std::move(servers));
}

void require_unchanged(const Server& server) {
  for (const auto& [path, identity] : server.files)
    if (identity_of_file(path) != identity) throw Failure(path + " has changed since the comparison began");
}

std::string sha256_of_file(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  const auto hash = host::new_sha256();
  for (std::string part(1 << 20, '\0'); file.read(part.data(), part.size()).gcount() > 0;
       throw_if_interrupted())
    hash->add({part.data(), static_cast<size_t>(file.gcount())});
  return file.eof() ? hex_bytes(hash->finish()) : "";
}

}  // namespace quorate::bench
