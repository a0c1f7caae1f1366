#include "tools/ctl/salvage_report.h"

#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

std::string heading_of(KeyLoss kind) {
  if (kind == KeyLoss::kMissing) return "These keys are missing";
  if (kind == KeyLoss::kOlderValue) return "These keys have an older value than their last one";
  if (kind == KeyLoss::kUncertain)
    return "These keys may be wrong, because their last requests may depend on lost records";
  return "These keys may have expired. Their leases were missing, and now last " +
         std::to_string(SalvageLoss::kNewLeaseSeconds) + " s";
}

std::string list_lost_keys(const SalvageLoss& loss) {
  std::map<KeyLoss, std::string> lists;
  for (const auto& [key, kind] : loss.keys) lists[kind] += "  " + go_quote(key) + "\n";
  std::string out;
  for (const auto& [kind, list] : lists) out += heading_of(kind) + ":\n" + list;
  return out;
}

}  // namespace

std::string salvage_report(const SalvageLoss& loss) {
  using std::to_string;
  if (loss.cause.empty()) return "";
  std::string out = "The engine is damaged: " + loss.cause + "\n";
  if (!loss.has_holes()) return out + "All of its records were recovered.\n";
  out += "The snapshot is valid, but incomplete.\n";
  if (loss.lost_records != 0) out += "Lost records: " + to_string(loss.lost_records) + "\n";
  if (loss.surplus_records != 0)
    out += "Deleted records that came back: " + to_string(loss.surplus_records) + "\n";
  std::vector<std::string> ranges;
  ranges.reserve(loss.revisions.size());
  for (const auto& [first, last] : loss.revisions)
    ranges.push_back(to_string(first) + (first == last ? "" : " to " + to_string(last)));
  if (!ranges.empty()) out += "Revisions that may lack records: " + join(ranges, ", ") + "\n";
  if (loss.doubtful_until != 0)
    out += "The affected keys are unknown. Keys may be missing, and any key with a mod_revision up to " +
           to_string(loss.doubtful_until) + " may be out of date or may have been deleted.\n";
  out += list_lost_keys(loss);
  if (loss.is_meta_in_doubt) out += "Leases, alarms and v2 keys may be missing or out of date.\n";
  if (loss.is_auth_in_doubt)
    out += std::string("Users and roles may be missing or out of date. Authentication is ") +
           (loss.is_auth_enabled ? "on" : "OFF") + " in the snapshot; check it before you admit clients.\n";
  if (loss.compacted > 0) out += "The history is compacted at revision " + to_string(loss.compacted) + ".\n";
  return out +
         "Do not restore it with --bump-revision=0, because clients must discard their caches.\nDo not use "
         "it with --prune, which would delete the lost keys.\n";
}

}  // namespace quorate::ctl
