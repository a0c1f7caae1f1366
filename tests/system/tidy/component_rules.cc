// See docs/adr/0031-replication-components.md.
#include <algorithm>

#include "system/tidy/rules.h"

namespace quorate::tidy {
namespace {

bool is_component(std::string_view path) {
  for (const char* driver : {"/pipeline.", "/cluster."}) {
    if (path.find(driver) != std::string_view::npos) return false;
  }
  return is_cpp(path) &&
         (starts_with(path, "core/src/server/replication/") || starts_with(path, "core/src/server/leases/"));
}

bool names(std::string_view line, std::string_view name) {
  for (size_t at = line.find(name); at != std::string_view::npos; at = line.find(name, at + 1)) {
    const size_t end = at + name.size();
    if ((at == 0 || !is_identifier_char(line[at - 1])) &&
        (end == line.size() || !is_identifier_char(line[end])))
      return true;
  }
  return false;
}

// See docs/adr/0037-flow-control.md.
void check_flow(const File& file, Findings* findings) {
  const std::string code = code_of(file.content);
  size_t number = 0;
  for (const std::string_view line : lines_of(code)) {
    ++number;
    for (const char* name : {"Call", "Server", "SocketConnection", "friend"}) {
      if (names(line, name))
        findings->push_back(
            {file.path, number, "components", std::string("flow control must not use ") + name});
    }
    const auto includes = [line](const char* path) {
      return starts_with(line, std::string("#include \"") + path);
    };
    if (includes("") && !includes("flow/") && !includes("base/") && !includes("quorate/plugin/") &&
        !includes("quorate/runtime.h"))
      findings->push_back(
          {file.path, number, "components", "flow control includes only base/, the SDK and runtime.h"});
  }
}

// See "Routes" in docs/architecture.md.
std::string routing_problem(std::string_view path, std::string_view line) {
  if (line.find("== member_is_behind") != line.npos || line.find("!= member_is_behind") != line.npos)
    return "use ProxyableResult instead of comparing errors";
  if (!starts_with(path, "core/src/server/services/")) return {};
  for (const char* name : {"must_proxy", "relay", "upstream", "Upstream"}) {
    if (names(line, name)) return std::string("state a need to CallRouter instead of using ") + name;
  }
  return {};
}

std::string watch_problem(std::string_view path, const std::string& code, std::string_view line) {
  if (names(line, "Hub") && !starts_with(path, "core/src/watch/hub.")) return "a part must not use Hub";
  if (!names(line, "friend")) return {};
  const size_t begin = line.find("friend") + std::string_view("friend ").size();
  const std::string name(line.substr(std::min(begin, line.size()), line.find(';') - begin));
  const bool is_defined_here = code.find(name + " {") != code.npos || code.find(name + " :") != code.npos;
  return is_defined_here ? "" : "a friend must be a class of the same file";
}

void check_owners(const File& file, Findings* findings) {
  const bool is_watch = starts_with(file.path, "core/src/watch/");
  if (!is_watch && !starts_with(file.path, "core/src/server/")) return;
  const std::string code = code_of(file.content);
  size_t number = 0;
  for (const std::string_view line : lines_of(code)) {
    ++number;
    const std::string problem =
        is_watch ? watch_problem(file.path, code, line) : routing_problem(file.path, line);
    if (!problem.empty()) findings->push_back({file.path, number, "components", problem});
  }
}

// See docs/adr/0050-handlers-only-handle.md.
void check_kv_handlers(const File& file, Findings* findings) {
  constexpr size_t kLineLimit = 150;
  if (lines_of(file.content).size() >= kLineLimit)
    findings->push_back({file.path, kLineLimit, "components", "move what is not a handler to services/kv/"});
}

// See docs/adr/0051-parts-of-a-member.md.
bool may_replace_the_store(std::string_view path) {
  for (const char* owner : {"state/replicated_state.", "server.h", "bootstrap.", "repair."}) {
    if (starts_with(path, std::string("core/src/server/") + owner)) return true;
  }
  return false;
}

void check_class_names(const File& file, Findings* findings) {
  const std::string code = code_of(file.content);
  size_t number = 0;
  for (const std::string_view line : lines_of(code)) {
    ++number;
    if (names(line, "ReplaceableState") && !may_replace_the_store(file.path))
      findings->push_back(
          {file.path, number, "components", "only Bootstrap and StateRepair replace the store"});
  }
}

// Outside libs/settings, a setting is a typed field of Config.
void check_flags_by_name(const File& file, Findings* findings) {
  const std::string code = code_of(file.content);
  size_t number = 0;
  for (const std::string_view line : lines_of(code)) {
    ++number;
    for (const char* use : {"FlagValues", ".values", "->values"}) {
      if (line.find(use) != line.npos)
        findings->push_back(
            {file.path, number, "components", "add a field to Config instead of reading a flag"});
    }
  }
}

}  // namespace

Findings check_components(const Tree& tree) {
  Findings findings;
  for (const File& file : tree.files) {
    if (is_cpp(file.path) && starts_with(file.path, "core/src/flow/")) check_flow(file, &findings);
    if (is_cpp(file.path)) check_owners(file, &findings);
    if (is_cpp(file.path) && starts_with(file.path, "core/")) check_class_names(file, &findings);
    if (is_cpp(file.path) && (starts_with(file.path, "host/") || starts_with(file.path, "libs/")) &&
        !starts_with(file.path, "libs/settings/"))
      check_flags_by_name(file, &findings);
    if (file.path == "core/src/server/services/kv.cc") check_kv_handlers(file, &findings);
    if (!is_component(file.path)) continue;
    const std::string code = code_of(file.content);
    size_t number = 0;
    for (const std::string_view line : lines_of(code)) {
      ++number;
      for (const char* name : {"Replication", "Pipeline", "Cluster", "Server", "friend", "replication.h",
                               "pipeline.h", "cluster.h"}) {
        if (names(line, name))
          findings.push_back(
              {file.path, number, "components", std::string("a component must not use ") + name});
      }
    }
  }
  return findings;
}

}  // namespace quorate::tidy
