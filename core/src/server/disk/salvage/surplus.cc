#include "server/disk/salvage/surplus.h"

#include <unordered_map>

namespace quorate::server::salvage {
namespace {

class SubsetSearch {
 public:
  explicit SubsetSearch(const std::vector<mvcc::Tally>& candidates) : candidates_(candidates) {
    for (size_t i = 0; i < candidates.size(); ++i) by_digest_[candidates[i].digest] = i;
  }

  // Among the candidates from `first` on. Recurses `sum.count` deep.
  bool find(size_t first, const mvcc::Tally& sum, std::vector<size_t>* out) {
    if (sum.count == 0) return sum == mvcc::Tally();
    if (sum.count == 1) {
      const auto found = by_digest_.find(sum.digest);
      if (found == by_digest_.end() || found->second < first || candidates_[found->second] != sum)
        return false;
      out->push_back(found->second);
      return true;
    }
    const uint64_t mean = sum.mains / sum.count;
    if (candidates_.empty() || mean > candidates_.back().mains) return false;
    for (size_t i = first; i < candidates_.size() && candidates_[i].mains <= mean && steps_left_ != 0; ++i) {
      --steps_left_;
      mvcc::Tally rest = sum;
      rest -= candidates_[i];
      if (!find(i + 1, rest, out)) continue;
      out->push_back(i);
      return true;
    }
    return false;
  }

 private:
  const std::vector<mvcc::Tally>& candidates_;
  std::unordered_map<uint64_t, size_t> by_digest_;
  uint64_t steps_left_ = 200'000'000;
};

}  // namespace

std::optional<std::vector<size_t>> find_surplus(const std::vector<mvcc::Tally>& candidates,
                                                const mvcc::Tally& surplus) {
  constexpr uint64_t kMaxSurplus = 16;
  std::vector<size_t> found;
  if (surplus.count > kMaxSurplus || !SubsetSearch(candidates).find(0, surplus, &found)) return std::nullopt;
  return found;
}

}  // namespace quorate::server::salvage
