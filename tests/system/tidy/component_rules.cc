// See docs/adr/0031-replication-components.md.
#include "system/tidy/rules.h"

namespace quorate::tidy {
namespace {

bool is_component(std::string_view path) {
  for (const char* driver : {"/replica.", "/pipeline.", "/cluster."}) {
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
    for (const char* name : {"Call", "Replica", "SocketConnection", "friend"}) {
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

}  // namespace

Findings check_components(const Tree& tree) {
  Findings findings;
  for (const File& file : tree.files) {
    if (is_cpp(file.path) && starts_with(file.path, "core/src/flow/")) check_flow(file, &findings);
    if (!is_component(file.path)) continue;
    const std::string code = code_of(file.content);
    size_t number = 0;
    for (const std::string_view line : lines_of(code)) {
      ++number;
      for (const char* name :
           {"Replica", "Pipeline", "Cluster", "Server", "friend", "replica.h", "pipeline.h", "cluster.h"}) {
        if (names(line, name))
          findings.push_back(
              {file.path, number, "components", std::string("a component must not use ") + name});
      }
    }
  }
  return findings;
}

}  // namespace quorate::tidy
