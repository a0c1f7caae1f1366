// The manual: what the rest of the tree says about its pages must hold.
#include <algorithm>
#include <cctype>
#include <map>

#include "system/tidy/rules.h"

namespace quorate::tidy {
namespace {

constexpr const char* kIndex = "docs/README.md";
constexpr const char* kAlerts = "packaging/helm/prometheus-alerts.yml";
constexpr const char* kRunbooks = "docs/operate/runbooks.md";

// The paths in `line` that begin with `folder` and end with `suffix`.
std::vector<std::string_view> paths_in(std::string_view line, std::string_view folder,
                                       std::string_view suffix) {
  std::vector<std::string_view> paths;
  for (size_t at = line.find(folder); at != std::string_view::npos; at = line.find(folder, at + 1)) {
    size_t end = at;
    while (end < line.size() &&
           (is_identifier_char(line[end]) || line[end] == '/' || line[end] == '-' || line[end] == '.'))
      ++end;
    while (line[end - 1] == '.') --end;  // of the sentence
    if (const std::string_view path = line.substr(at, end - at); ends_with(path, suffix))
      paths.push_back(path);
  }
  return paths;
}

// What follows `key` on a line of YAML. Empty: the line has another key.
std::string value_of(std::string_view line, std::string_view key) {
  line.remove_prefix(std::min(line.find_first_not_of(" -"), line.size()));
  return starts_with(line, key) ? std::string(line.substr(key.size())) : std::string();
}

// The runbook_url of each alert, by the alert's name.
std::map<std::string, std::string> alerts_of(const File& rules) {
  std::map<std::string, std::string> alerts;
  std::string alert;
  for (const std::string_view line : lines_of(rules.content)) {
    if (const std::string name = value_of(line, "alert: "); !name.empty()) {
      alert = name;
      alerts[alert] = "";
    }
    if (const std::string url = value_of(line, "runbook_url: "); !url.empty()) alerts[alert] = url;
  }
  return alerts;
}

// The text below each heading of the third level.
std::map<std::string, std::string> runbooks_of(const File& page) {
  std::map<std::string, std::string> runbooks;
  std::string* text = nullptr;
  for (const std::string_view line : lines_of(page.content)) {
    if (starts_with(line, "#"))
      text = starts_with(line, "### ") ? &runbooks[std::string(line.substr(4))] : nullptr;
    else if (text != nullptr)
      text->append(line);
  }
  return runbooks;
}

std::string runbook_url(std::string alert) {
  for (char& c : alert) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return std::string("file:///usr/share/doc/quorate/") + kRunbooks + "#" + alert;
}

}  // namespace

Findings check_named_files(const Tree& tree) {
  Findings findings;
  for (const File& file : tree.files) {
    if (file.path == "tests/system/tidy/rules_test.cc") continue;  // it makes up trees
    size_t number = 0;
    for (const std::string_view line : lines_of(file.content)) {
      ++number;
      const auto require = [&](std::string_view folder, std::string_view suffix) {
        for (const std::string_view path : paths_in(line, folder, suffix)) {
          if (!tree.has(path) && path.find("NNNN") == std::string_view::npos)
            findings.push_back({file.path, number, "named-files", std::string(path) + " does not exist"});
        }
      };
      require("docs/", ".md");
      if (ends_with(file.path, ".md")) require("client/proto/", ".proto");
    }
  }
  return findings;
}

Findings check_index(const Tree& tree) {
  const File* index = tree.find(kIndex);
  if (index == nullptr) return {{kIndex, 0, "index", "is not there"}};
  Findings findings;
  for (const File& file : tree.files) {
    if (!starts_with(file.path, "docs/") || !ends_with(file.path, ".md") || &file == index) continue;
    if (starts_with(file.path, "docs/adr/") || starts_with(file.path, "docs/examples/")) continue;
    if (index->content.find("](" + file.path.substr(5) + ")") == std::string::npos)
      findings.push_back({kIndex, 0, "index", "has no link to " + file.path});
  }
  return findings;
}

Findings check_runbooks(const Tree& tree) {
  const File* rules = tree.find(kAlerts);
  const File* page = tree.find(kRunbooks);
  if (rules == nullptr || page == nullptr)
    return {{rules == nullptr ? kAlerts : kRunbooks, 0, "runbooks", "is not there"}};
  const std::map<std::string, std::string> alerts = alerts_of(*rules);
  if (alerts.empty()) return {{kAlerts, 0, "runbooks", "no alert is found"}};
  std::map<std::string, std::string> runbooks = runbooks_of(*page);
  Findings findings;
  for (const auto& [alert, url] : alerts) {
    if (url != runbook_url(alert))
      findings.push_back({kAlerts, 0, "runbooks", alert + " needs runbook_url: " + runbook_url(alert)});
    if (runbooks[alert].empty())
      findings.push_back({kRunbooks, 0, "runbooks", "has no text below ### " + alert});
    runbooks.erase(alert);
  }
  for (const auto& runbook : runbooks)
    findings.push_back({kRunbooks, 0, "runbooks", runbook.first + " is no alert"});
  return findings;
}

}  // namespace quorate::tidy
