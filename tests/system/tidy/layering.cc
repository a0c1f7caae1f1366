// Who may include what: design rule, not taste. Core knows no backend, a plugin knows the SDK and its
// backend, the libraries of the host stay in the host.
#include <array>
#include <optional>
#include <vector>

#include "system/tidy/rules.h"

namespace quorate::tidy {
namespace {

struct Include {
  size_t line;
  bool angled;
  std::string_view name;
};

std::vector<Include> includes_of(std::string_view code) {
  std::vector<Include> found;
  size_t number = 0;
  for (std::string_view line : lines_of(code)) {
    ++number;
    size_t hash = line.find_first_not_of(' ');
    if (hash == std::string_view::npos || line[hash] != '#') continue;
    size_t word = line.find_first_not_of(' ', hash + 1);
    if (word == std::string_view::npos || !starts_with(line.substr(word), "include")) continue;
    size_t open = line.find_first_of("<\"", word);
    if (open == std::string_view::npos) continue;
    size_t close = line.find_first_of(">\"", open + 1);
    if (close == std::string_view::npos) continue;
    found.push_back({number, line[open] == '<', line.substr(open + 1, close - open - 1)});
  }
  return found;
}

template <size_t N>
bool any_prefix(std::string_view name, const std::array<std::string_view, N>& prefixes) {
  for (std::string_view prefix : prefixes)
    if (starts_with(name, prefix)) return true;
  return false;
}

// Backends: of a plugin, of quoratectl, or of the tests.
constexpr std::array<std::string_view, 9> kBackends = {"grpc/",           "grpc++/",  "grpcpp/",
                                                       "google/protobuf", "absl/",    "rocksdb/",
                                                       "leveldb/",        "nghttp2/", "openssl/"};
// Libraries of the host.
constexpr std::array<std::string_view, 12> kHostOnly = {
    "boost/asio",       "boost/beast",  "boost/dll", "boost/program_options",
    "boost/filesystem", "boost/system", "boost/log", "boost/process",
    "toml++",           "yaml-cpp",     "spdlog",    "fmt/"};
// Headers that would let core do I/O, start threads or depend on a locale behind the runtime interfaces.
constexpr std::array<std::string_view, 8> kNotInCore = {"thread",     "future", "regex",    "fstream",
                                                        "filesystem", "ctime",  "iostream", "syncstream"};
// Of Boost, core may use what is header-only and does no I/O.
constexpr std::array<std::string_view, 10> kCoreBoost = {
    "boost/algorithm",      "boost/locale/utf.hpp", "boost/uuid",      "boost/intrusive", "boost/container",
    "boost/container_hash", "boost/endian",         "boost/unordered", "boost/version",   "boost/config"};

bool is_system_header(std::string_view name) {  // <unistd.h>, <sys/stat.h>
  return ends_with(name, ".h") &&
         (name.find('/') == std::string_view::npos || starts_with(name, "sys/") || starts_with(name, "net") ||
          starts_with(name, "linux/") || starts_with(name, "arpa/"));
}

// Compiler intrinsics (for crc32c) and memory are no way to the outside.
bool is_harmless(std::string_view name) {
  return name == "sys/mman.h" || ends_with(name, "intrin.h") || name == "arm_acle.h" ||
         name == "arm_neon.h" || name == "cpuid.h";
}

bool is_std(std::string_view name) {
  return name.find('/') == std::string_view::npos && name.find('.') == std::string_view::npos;
}

using Verdict = std::optional<std::string>;

Verdict judge_sdk(const Include& inc) {
  if (inc.angled && (is_std(inc.name) || inc.name == "arm_acle.h")) return {};  // crc32c.h's instruction
  if (starts_with(inc.name, "quorate/plugin/")) return {};
  return "the SDK is self-contained: only the standard library and quorate/plugin/*";
}

Verdict judge_core(std::string_view path, const Include& inc) {
  if (any_prefix(inc.name, kBackends)) return "core knows no backend";
  if (any_prefix(inc.name, kHostOnly)) return "only the host knows this library";
  if (!inc.angled || starts_with(inc.name, "quorate/")) return {};
  for (std::string_view name : kNotInCore)
    if (inc.name == name) return "core does I/O, time and threads only through quorate/runtime.h";
  if (is_std(inc.name) || is_harmless(inc.name)) return {};
  if (is_system_header(inc.name) && is_posix_runtime(path) && inc.name != "dlfcn.h") return {};
  if (is_system_header(inc.name)) return "core includes no system header";
  if (any_prefix(inc.name, kCoreBoost) || starts_with(inc.name, "cereal/")) return {};
  return "core includes the standard library, header-only Boost parts and cereal, nothing else";
}

// The backend's header prefix, by the plugin's folder.
std::string_view backend_of(std::string_view plugin) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 6> kOwn = {
      {{"storage-rocksdb", "rocksdb/"},
       {"storage-leveldb", "leveldb/"},
       {"storage-lmdb", "lmdb.h"},
       {"storage-sqlite", "sqlite3.h"},
       {"transport-grpc", "nghttp2/"},
       {"auth-tls", "openssl/"}}};
  for (const auto& [folder, prefix] : kOwn)
    if (folder == plugin) return prefix;
  return {};
}

Verdict judge_plugin(std::string_view plugin, const Include& inc) {
  if (starts_with(inc.name, "quorate/"))
    return starts_with(inc.name, "quorate/plugin/") ? Verdict()
                                                    : "a plugin sees of Quorate only quorate/plugin/*";
  // See docs/adr/0052-transports-share-parts.md.
  if (starts_with(inc.name, "common/") && starts_with(plugin, "storage-"))
    return "engines do not use plugins/common";
  for (std::string_view kind : {"storage-", "transport-", "auth-"})
    if (starts_with(inc.name, kind)) return "a plugin sees nothing of another plugin";
  if (!inc.angled) {
    constexpr std::array<std::string_view, 14> kCoreFolders = {
        "base/",  "runtime/", "wire/", "api/",      "raft/",   "wal/",       "mvcc/",
        "watch/", "lease/",   "auth/", "snapshot/", "server/", "telemetry/", "flow/"};
    return any_prefix(inc.name, kCoreFolders) ? Verdict("a plugin sees nothing of core's src/") : Verdict();
  }
  std::string_view own = backend_of(plugin);
  if (!own.empty() && starts_with(inc.name, own)) return {};
  if (plugin == "transport-grpc" && inc.name == "zlib.h") return {};
  if (plugin == "auth-jwt" &&
      (inc.name == "jwt.h" || inc.name == "jansson.h" || starts_with(inc.name, "openssl/")))
    return {};
  // It talks to a directory on threads and sockets of its own, and hashes the passwords that it caches.
  constexpr std::array<std::string_view, 8> kOfLdap = {
      "ldap.h", "openldap.h", "openssl/", "netdb.h", "netinet/tcp.h", "poll.h", "sys/socket.h", "unistd.h"};
  if (plugin == "auth-ldap" && any_prefix(inc.name, kOfLdap)) return {};
  // It fetches keys on a thread of its own.
  constexpr std::array<std::string_view, 4> kOfOidc = {"cjose/", "curl/", "jansson.h", "openssl/err.h"};
  if (plugin == "auth-oidc" && any_prefix(inc.name, kOfOidc)) return {};
  if (plugin == "transport-http" && starts_with(inc.name, "boost/beast/")) return {};
  if (any_prefix(inc.name, kBackends)) return "not this plugin's backend";
  if (any_prefix(inc.name, kHostOnly) || starts_with(inc.name, "boost/"))
    return "a plugin includes the SDK, its backend and the standard library";
  if (is_std(inc.name) || is_harmless(inc.name)) return {};
  if (is_system_header(inc.name) && starts_with(plugin, "storage-") && inc.name != "dlfcn.h") return {};
  return "transports and auth are sans-I/O: bytes, time and randomness come from the host";
}

Verdict judge_host(const Include& inc) {
  // The hash of a pinned plugin, and no more: TLS is a plugin's.
  if (inc.name == "openssl/evp.h" || inc.name == "openssl/sha.h") return {};
  if (any_prefix(inc.name, kBackends)) return "backends live in plugins";
  if (starts_with(inc.name, "server/") || inc.name.find("src/server/") != std::string_view::npos)
    return "the host reaches the server only through quorate/*.h";
  return {};
}

// The libraries that a tool may include. None of them runs a member's sockets.
bool is_offered_to_tool(std::string_view header) {
  constexpr std::array<std::string_view, 3> kOfServers = {"libs/io/net/", "libs/io/bridge/", "libs/proxy/"};
  return !any_prefix(header, kOfServers);
}

Verdict judge_tool(std::string_view path, const Include& inc) {
  constexpr std::array<std::string_view, 4> kOfTests = {"gtest/", "gmock/", "support/", "tests/"};
  const std::string_view tool = path.substr(0, path.find('/', std::string_view("tools/").size()) + 1);
  if (any_prefix(inc.name, kOfTests)) return "a tool builds without the tests";
  if (starts_with(inc.name, "client/src/")) return "client/src is private; see client/internal";
  if (!is_offered_to_tool(inc.name)) return "a tool builds without the server's sockets";
  if (starts_with(inc.name, "tools/") && !starts_with(inc.name, tool) &&
      !starts_with(inc.name, "tools/common/"))
    return "tools share only tools/common";
  if (starts_with(inc.name, "curl/") && tool != "tools/common/") return "use tools/common/curl.h";
  if (tool == "tools/check/" && any_prefix(inc.name, kBackends)) return "the checker knows no backend";
  if (starts_with(inc.name, "fmt/")) return {};
  if (any_prefix(inc.name, kHostOnly)) return "only the host knows this library";
  return {};
}

// The client library stands alone, and its users need not compile gRPC's or protobuf's headers.
Verdict judge_client(std::string_view path, const Include& inc) {
  const bool is_source = starts_with(path, "client/src/");
  if (inc.angled && (is_std(inc.name) || is_system_header(inc.name))) return {};
  if (starts_with(inc.name, "quorate/client/") && (is_source || !ends_with(inc.name, ".pb.h"))) return {};
  if (!inc.angled && inc.name.find('/') == std::string_view::npos) return {};
  if (is_source && starts_with(inc.name, "client/internal/")) return {};
  if (path == "client/src/channel.cc" &&
      (starts_with(inc.name, "grpc") || starts_with(inc.name, "absl/log/")))
    return {};
  if (path == "client/src/tls.cc" && starts_with(inc.name, "openssl/")) return {};
  return "the client includes its own headers and the standard library; gRPC stays in channel.cc";
}

// The certificate rules that the server's TLS plugin and the client library share depend on neither.
Verdict judge_x509(const Include& inc) {
  if (inc.name == "quorate/plugin/system_cas.h") return {};  // needs no library
  if (inc.angled ? is_std(inc.name) || starts_with(inc.name, "openssl/")
                 : starts_with(inc.name, "libs/x509/"))
    return {};
  return "libs/x509/ includes only itself, OpenSSL and the standard library";
}

Verdict judge(std::string_view path, const Include& inc) {
  if (starts_with(inc.name, "tools/") && !starts_with(path, "tools/") && !starts_with(path, "tests/"))
    return "only tools and tests include tools/";
  if (starts_with(inc.name, "host/") && !starts_with(path, "host/") && !starts_with(path, "tests/"))
    return "only tests include the host";
  if (starts_with(path, "libs/x509/")) return judge_x509(inc);
  if (starts_with(inc.name, "libs/x509/"))
    return starts_with(path, "plugins/auth-tls/") || path == "client/src/tls.cc" ||
                   path == "tools/bench/client/socket.cc" || starts_with(path, "tools/ctl/local_cluster/") ||
                   starts_with(path, "tools/ctl/setup/") || starts_with(path, "tests/")
               ? Verdict()
               : "only auth-tls, the client's tls.cc, setup, local-cluster and the benchmark use libs/x509/";
  if (starts_with(inc.name, "libs/") &&
      (starts_with(path, "core/") || starts_with(path, "plugins/") || starts_with(path, "libs/raftlib/")))
    return "the core and the plugins include no other library of libs/";
  if (starts_with(path, "core/include/quorate/plugin/")) return judge_sdk(inc);
  if (starts_with(path, "core/")) return judge_core(path, inc);
  if (starts_with(path, "libs/raftlib/include/"))
    return inc.angled && is_std(inc.name) ? Verdict()
                                          : "the Raft library's header includes only the standard library";
  if (starts_with(path, "libs/raftlib/")) return judge_core(path, inc);
  // For the size of a page.
  if (path == "plugins/transport-grpc/session_memory.cc" && inc.name == "unistd.h") return {};
  // It wraps a function of its own backend (ADR 15).
  if (path == "plugins/storage-rocksdb/compact_range.cc" && inc.name == "dlfcn.h") return {};
  if (starts_with(path, "plugins/")) {
    std::string_view rest = path.substr(8);
    return judge_plugin(rest.substr(0, rest.find('/')), inc);
  }
  if (starts_with(path, "host/") || starts_with(path, "libs/")) return judge_host(inc);
  if (starts_with(path, "client/") || starts_with(path, "docs/examples/client/"))
    return judge_client(path, inc);
  if (starts_with(path, "tools/")) return judge_tool(path, inc);
  return {};
}

// Where "x" may lie, beside the including file's own folder.
std::vector<std::string> include_roots(std::string_view path) {
  if (starts_with(path, "plugins/")) {
    std::string_view rest = path.substr(8);
    std::string plugin = "plugins/" + std::string(rest.substr(0, rest.find('/')));
    return {"core/include", plugin, plugin + "/src", "plugins"};
  }
  if (starts_with(path, "core/")) return {"core/include", "core/src"};
  if (starts_with(path, "host/") || starts_with(path, "libs/")) return {"core/include", "core/src", ""};
  return {"core/include", "core/src",    "tests",   "host", "host/src",
          "host/include", "tools/bench", "plugins", ""};
}

bool is_generated(const Tree& tree, std::string_view name) {
  for (std::string_view suffix : {".grpc.pb.h", ".pb.h"}) {
    if (!ends_with(name, suffix)) continue;
    std::string stem(name.substr(0, name.size() - suffix.size()));
    std::string proto = stem.substr(stem.rfind('/') + 1) + ".proto";
    for (const File& file : tree.files)
      if (file.path == proto || ends_with(file.path, "/" + proto)) return true;
  }
  for (const File& file : tree.files)
    if (ends_with(file.path, std::string(name) + ".in")) return true;
  return false;
}

bool include_exists(const Tree& tree, std::string_view path, std::string_view name) {
  if (tree.has(join(folder_of(path), name))) return true;
  if (starts_with(name, "quorate/client/") && tree.has(join("client/include", name))) return true;
  if (name == "quorate/raftlib.h" && tree.has(join("libs/raftlib/include", name))) return true;
  if (starts_with(name, "libs/x509/") && tree.has(std::string(name))) return true;
  for (const std::string& root : include_roots(path))
    if (tree.has(join(root, name))) return true;
  return is_generated(tree, name);
}

void check_tool_build(const File& file, Findings* findings) {
  size_t number = 0;
  for (std::string_view line : lines_of(file.content)) {
    ++number;
    const std::string code = std::string(line.substr(0, line.find('#'))) + " ";
    for (const char* name : {"quorate_host", "quorate_io_net", "/tests"}) {
      if (code.find(name) != code.npos)
        findings->push_back(
            {file.path, number, "layering", "a tool builds without the server and the tests"});
    }
  }
}

}  // namespace

Findings check_layering(const Tree& tree) {
  Findings findings;
  for (const File& file : tree.files) {
    if (starts_with(file.path, "tools/") && ends_with(file.path, "CMakeLists.txt"))
      check_tool_build(file, &findings);
    if (!is_cpp(file.path)) continue;
    std::string code = code_of(file.content);
    for (const Include& inc : includes_of(code))
      if (Verdict why = judge(file.path, inc))
        findings.push_back({file.path, inc.line, "layering", std::string(inc.name) + ": " + *why});
  }
  return findings;
}

Findings check_folders(const Tree& tree) {
  struct Order {
    std::string_view path, include;         // prefixes
    std::vector<std::string_view> folders;  // each includes only those after it; files at the top include all
  };
  static const Order kOrders[] = {
      {"core/src/server/",
       "server/",
       {"services/", "standby/", "rpc/", "leases/", "integrity/", "member/", "replication/", "disk/",
        "state/"}},
      {"host/", "host/", {"serve/", "plugins/", "process/", "auth/"}},
      {"libs/",
       "libs/",
       {"proxy/", "offline/", "process/", "settings/", "loader/", "io/net/", "io/bridge/", "io/address/",
        "io/watchdog/", "io/loop/", "io/log/", "io/base/", "command_line/", "x509/", "raftlib/"}}};
  constexpr int kUnknown = -1;
  const auto rank = [](const Order& order, std::string_view name) {
    if (name.find('/') == std::string_view::npos) return 0;
    for (size_t i = 0; i < order.folders.size(); ++i)
      if (starts_with(name, order.folders[i])) return static_cast<int>(i) + 1;
    return kUnknown;
  };
  Findings findings;
  for (const File& file : tree.files) {
    if (!is_cpp(file.path)) continue;
    for (const Order& order : kOrders) {
      if (!starts_with(file.path, order.path)) continue;
      const int own = rank(order, std::string_view(file.path).substr(order.path.size()));
      if (own == kUnknown)
        findings.push_back({file.path, 0, "folders", "its folder has no place in the order"});
      const std::string code = code_of(file.content);
      for (const Include& inc : includes_of(code)) {
        if (starts_with(inc.name, order.include) && rank(order, inc.name.substr(order.include.size())) < own)
          findings.push_back(
              {file.path, inc.line, "folders", std::string(inc.name) + " lies in a higher folder"});
      }
    }
  }
  return findings;
}

Findings check_includes_exist(const Tree& tree) {
  Findings findings;
  for (const File& file : tree.files) {
    if (!is_cpp(file.path)) continue;
    std::string code = code_of(file.content);
    for (const Include& inc : includes_of(code)) {
      bool ours = !inc.angled || starts_with(inc.name, "quorate/");
      if (ours && !include_exists(tree, file.path, inc.name))
        findings.push_back({file.path, inc.line, "include-exists", "no such file: " + std::string(inc.name)});
    }
  }
  return findings;
}

}  // namespace quorate::tidy
