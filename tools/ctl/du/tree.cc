#include "tools/ctl/du/tree.h"

#include <algorithm>
#include <map>

#include "mvcc/usage/tree.h"

namespace quorate::ctl::du {
namespace {

using quoratepb::UsageEntry;
using quoratepb::UsageRequest;

// A search needs a rest of this share of the total, and a group must explain this share.
constexpr uint64_t kSearchPercent = 10, kGroupPercent = 5;
constexpr size_t kMaxStems = 8;  // each takes a call

// Up to the end of the first word, with the punctuation mark after it: "session:" of "session:17", and "user"
// of "user17". Empty if there is no word.
std::string_view stem_of(std::string_view name) {
  const auto is_letter = [](unsigned char c) { return isalpha(c) != 0 || c >= 0x80; };
  const auto* word = std::ranges::find_if(name, is_letter);
  if (word == name.end()) return {};
  const auto* end = std::find_if_not(word, name.end(), is_letter);
  if (end != name.end() && isdigit(static_cast<unsigned char>(*end)) == 0) ++end;
  return {name.begin(), end};
}

// `entry` comes after all that are in the tree, by name.
void insert(UsageEntry entry, Node* node) {
  while (!node->children.empty() && !node->children.back().entry.is_key() &&
         entry.name().starts_with(node->children.back().entry.name()))
    node = &node->children.back();
  node->children.push_back({.entry = std::move(entry)});
}

class Grouper {
 public:
  Grouper(const UsageRequest& request, const UsageEntry& total, const Scan& scan)
      : request_(request), total_(total), scan_(scan) {}

  void add_groups(Node* node) const {
    for (Node& child : node->children) add_groups(&child);
    const auto rank = [](Node* parent) {
      std::ranges::stable_sort(parent->children, outranks, &Node::entry);
    };
    rank(node);
    // A prefix without children names its keys well enough.
    if (node->children.empty() || !has_share(rest_of(*node), kSearchPercent)) return;
    for (const std::string& stem : stems_below(node->entry.name())) {
      Node group{.entry = scan(stem, 1).total(), .is_group = true};
      group.entry.set_name(stem);
      const auto is_within = [&](const Node& child) { return child.entry.name().starts_with(stem); };
      std::ranges::copy_if(node->children, std::back_inserter(group.children), is_within);
      if (!has_share(rest_of(group), kGroupPercent)) continue;
      std::erase_if(node->children, is_within);
      node->children.push_back(std::move(group));
    }
    rank(node);
  }

 private:
  uint64_t weight_of(const UsageEntry& entry) const {
    return total_.writes() != 0 ? entry.writes() : bytes_of(entry);
  }
  bool has_share(const UsageEntry& entry, uint64_t percent) const {
    return 100 * weight_of(entry) >= percent * weight_of(total_);
  }

  quoratepb::UsageResponse scan(const std::string& prefix, size_t limit) const {
    UsageRequest request = request_;
    request.set_prefix(prefix);
    request.set_depth(1);
    request.set_limit(limit);
    return scan_(request);
  }

  // The heaviest stems that several of the largest children share. None begins with another.
  std::vector<std::string> stems_below(const std::string& prefix) const {
    struct Sample {
      uint64_t weight = 0, count = 0;
    };
    std::map<std::string, Sample> samples;
    const quoratepb::UsageResponse response = scan(prefix, mvcc::UsageQuery::kMaxLimit);
    for (const UsageEntry& entry : response.entries()) {
      if (!entry.name().starts_with(prefix)) continue;
      const std::string_view stem = stem_of(std::string_view(entry.name()).substr(prefix.size()));
      if (stem.empty()) continue;
      Sample& sample = samples[prefix + std::string(stem)];
      sample.weight += weight_of(entry);
      ++sample.count;
    }
    std::vector<std::pair<std::string, Sample>> ranked(samples.begin(), samples.end());
    std::ranges::stable_sort(ranked, std::greater(), [](const auto& one) { return one.second.weight; });
    std::vector<std::string> stems;
    for (const auto& one : ranked) {
      const auto overlaps = [&](const std::string& stem) {
        return stem.starts_with(one.first) || one.first.starts_with(stem);
      };
      if (one.second.count > 1 && stems.size() < kMaxStems && std::ranges::none_of(stems, overlaps))
        stems.push_back(one.first);
    }
    return stems;
  }

  const UsageRequest& request_;
  const UsageEntry& total_;
  const Scan& scan_;
};

}  // namespace

bool outranks(const UsageEntry& a, const UsageEntry& b) {
  return std::pair(a.writes(), bytes_of(a)) > std::pair(b.writes(), bytes_of(b));
}

Node make_tree(const UsageRequest& request, const UsageEntry& total, std::vector<UsageEntry> entries,
               const Scan& scan) {
  Node root{.entry = total};
  root.entry.set_name(request.prefix());
  std::ranges::sort(entries, {}, [](const UsageEntry& entry) {
    return std::pair(std::string_view(entry.name()), entry.is_key());
  });
  for (UsageEntry& entry : entries) insert(std::move(entry), &root);
  Grouper(request, total, scan).add_groups(&root);
  return root;
}

UsageEntry rest_of(const Node& node) {
  // A group is from a later scan, so it may have outgrown its parent.
  const auto rest = [&](uint64_t (UsageEntry::*field)() const) {
    uint64_t left = (node.entry.*field)();
    for (const Node& child : node.children) left -= std::min(left, (child.entry.*field)());
    return left;
  };
  UsageEntry entry;
  entry.set_keys(rest(&UsageEntry::keys));
  entry.set_current_bytes(rest(&UsageEntry::current_bytes));
  entry.set_history_bytes(rest(&UsageEntry::history_bytes));
  entry.set_writes(rest(&UsageEntry::writes));
  return entry;
}

}  // namespace quorate::ctl::du
