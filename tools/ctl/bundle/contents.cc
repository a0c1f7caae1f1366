#include "tools/ctl/bundle/contents.h"

#include "tools/ctl/bundle/activity.h"
#include "tools/ctl/load_report.h"
#include "tools/ctl/status/output.h"

namespace quorate::ctl::bundle {
namespace {

constexpr int kSummaryLoadRows = 10;

std::string section(const std::string& title, const std::string& text) {
  return text.empty() ? "" : "\n== " + title + "\n" + text;
}

std::string describe_privacy(const Facts& facts) {
  return std::string("This bundle holds no value, password, token or private key.\n") +
         (facts.has_names
              ? "It was taken with --with-names, so it names callers and the prefixes of keys.\n"
              : "Callers and prefixes are replaced by numbers, which are the same in all its files.\n") +
         "Members' names and addresses stay, and so do the paths of their files.\n";
}

std::string describe_missing(const Facts& facts) {
  std::string text;
  for (const std::string& gap : facts.missing) text.append("- ").append(status::printable(gap)).append("\n");
  return text.empty() ? "Nothing.\n" : text;
}

std::string describe_load(quoratepb::LoadResponse load) {
  for (auto* entries : {load.mutable_callers(), load.mutable_prefixes()})
    while (entries->size() > kSummaryLoadRows) entries->RemoveLast();
  return load_text(load, quoratepb::LoadRequest::LOAD, 0);
}

std::string summary_of(const Facts& facts) {
  return "Quorate support bundle of " + utc_time(facts.start_unix_s) + "\n" + version_text("3.7") + "\n" +
         describe_privacy(facts) +
         section("Status", facts.cluster ? status::to_text(*facts.cluster, facts.findings) : "") +
         section("Not collected", describe_missing(facts)) +
         section("Metrics, with rates and means over an interval of " + format_duration(facts.interval),
                 describe_activity(facts)) +
         section("Load", facts.load ? describe_load(*facts.load) : "");
}

}  // namespace

std::vector<File> files_of(const Facts& facts) {
  std::vector<File> files = {{"summary.txt", summary_of(facts)}};
  if (facts.cluster) files.push_back({"status.json", status::to_json(*facts.cluster, facts.findings) + "\n"});
  if (facts.load) files.push_back({"load.json", load_json(*facts.load) + "\n"});
  for (const auto& [id, start] : facts.start) {
    const std::string& end = facts.end.at(id).page;
    if (!start.page.empty()) files.push_back({"metrics/" + hex(id) + "-start.txt", start.page});
    if (!end.empty()) files.push_back({"metrics/" + hex(id) + "-end.txt", end});
  }
  return files;
}

}  // namespace quorate::ctl::bundle
