#include "report/warnings.h"

namespace quorate::bench {
namespace {

class WarningGroups {
 public:
  // `where` names one run or one workload, and `noun` says which.
  void add(const std::string& text, const std::string& where, const char* noun) {
    std::string key = text;
    std::erase_if(key, [](unsigned char c) { return isdigit(c) != 0 || c == '.'; });
    if (const auto group = std::ranges::find(groups_, key, &Group::key); group != groups_.end())
      ++group->others;
    else
      groups_.push_back({key, format("Warning: %s: %s.", where.c_str(), text.c_str()), noun});
  }

  void append_to(std::vector<std::string>& sentences) const {
    for (const Group& group : groups_) {
      std::string& sentence = sentences.emplace_back(group.first);
      if (group.others > 0)
        sentence +=
            format(" Likewise in %zu more %s%s.", group.others, group.noun, group.others > 1 ? "s" : "");
    }
  }

 private:
  struct Group {
    std::string key, first;
    const char* noun;
    size_t others = 0;
  };
  std::vector<Group> groups_;
};

}  // namespace

std::vector<std::string> warnings_about(const Comparison& comparison, const std::set<size_t>& workloads,
                                        bool shows_disk_space) {
  WarningGroups groups;
  for (const size_t index : workloads) {
    const NamedWorkload& workload = comparison.workloads[index];
    for (const std::string& text : shows_disk_space ? workload.all_warnings() : workload.warnings)
      groups.add(text, workload.name, "workload");
  }
  for (const Sample& sample : comparison.samples) {
    if (!workloads.contains(sample.workload)) continue;
    const std::string where = format("%s, %s, round %zu", comparison.workloads[sample.workload].name.c_str(),
                                     comparison.servers[sample.server].name.c_str(), sample.round + 1);
    for (const std::string& text : sample.warnings) groups.add(text, where, "run");
    if (!sample.error.empty()) groups.add("the run failed", where, "run");
  }
  std::vector<std::string> sentences = comparison.warnings;
  if (!comparison.differences.empty())
    sentences.emplace_back("the set-up differs from that of the earlier run; see manifest.json");
  for (std::string& sentence : sentences) sentence = format("Warning: %s.", sentence.c_str());
  groups.append_to(sentences);
  return sentences;
}

std::vector<std::string> wrapped(const std::string& text, size_t width) {
  std::vector<std::string> lines;
  for (const std::string& word : split(text, ' ')) {
    if (lines.empty() || lines.back().size() + 1 + word.size() > width)
      lines.push_back(word);
    else
      lines.back().append(" ").append(word);
  }
  return lines;
}

}  // namespace quorate::bench
