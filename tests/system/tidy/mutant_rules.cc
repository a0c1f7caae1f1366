// Planted bugs (core/src/base/mutant.h): each number has a site in the core and a row in the documentation.
#include <cctype>
#include <cstdlib>
#include <map>

#include "system/tidy/rules.h"

namespace quorate::tidy {
namespace {

constexpr const char* kList = "tests/mutants.md";

size_t number_at(std::string_view text, size_t at) {
  size_t number = 0;
  for (; at < text.size() && std::isdigit(static_cast<unsigned char>(text[at])) != 0; ++at)
    number = 10 * number + static_cast<size_t>(text[at] - '0');
  return number;
}

// The rows "| 12 | ..." below the heading, with their lines.
std::map<size_t, size_t> listed(const File& document, Findings* findings) {
  std::map<size_t, size_t> rows;
  size_t line_number = 0;
  bool inside = false;
  for (std::string_view line : lines_of(document.content)) {
    ++line_number;
    if (starts_with(line, "#")) inside = line == "## Mutants";
    const size_t number = inside && starts_with(line, "| ") ? number_at(line, 2) : 0;
    if (number == 0) continue;
    if (number != rows.size() + 1)
      findings->push_back({document.path, line_number, "mutants", "the numbers have a gap or go back"});
    rows[number] = line_number;
  }
  return rows;
}

}  // namespace

Findings check_mutants(const Tree& tree) {
  const File* document = tree.find(kList);
  if (document == nullptr) return {{kList, 0, "mutants", "is not there"}};
  Findings findings;
  std::map<size_t, size_t> rows = listed(*document, &findings);
  std::map<size_t, std::string> sites;
  for (const File& file : tree.files) {
    if (!is_cpp(file.path) || file.path == "core/src/base/mutant.h") continue;
    const std::string code = code_of(file.content);
    size_t line_number = 0;
    for (std::string_view line : lines_of(code)) {
      ++line_number;
      constexpr std::string_view kSite = "QUORATE_MUTANT(";
      for (size_t at = line.find(kSite); at != line.npos; at = line.find(kSite, at + 1)) {
        const size_t number = number_at(line, at + kSite.size());
        sites.emplace(number, file.path);
        if (!(starts_with(file.path, "core/src/") || starts_with(file.path, "x509/") ||
              starts_with(file.path, "tools/ctl/archive/")) ||
            !ends_with(file.path, ".cc"))
          findings.push_back({file.path, line_number, "mutants", "belongs into a .cc file of the core"});
        if (rows.count(number) == 0)
          findings.push_back({file.path, line_number, "mutants",
                              "number " + std::to_string(number) + " is not listed in " + kList});
      }
    }
  }
  for (const auto& [number, line] : rows) {
    if (sites.count(number) == 0)
      findings.push_back({kList, line, "mutants", std::to_string(number) + " is planted nowhere"});
  }
  return findings;
}

}  // namespace quorate::tidy
