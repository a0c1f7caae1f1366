// Keeps the sums of Store::usage() up to date for some prefixes (ADR 34). Nothing of it is stored.
//
// A new prefix is counted from the index, in slices. Meanwhile only changes to keys that were counted already
// adjust its sums, so those are never too high. [loop]
#pragma once

#include <memory>
#include <optional>

#include "mvcc/types.h"
#include "mvcc/usage/prefix_set.h"
#include "mvcc/usage/tree.h"

namespace quorate::mvcc {

class KeyIndex;
class ReadContext;

class PrefixCounters {
 public:
  struct Counter {
    UsageSums sums;                             // without `writes`
    std::optional<std::string> uncounted_from;  // none: all keys are counted
  };

  // Null: nothing is counted.
  const PrefixSet* prefixes() const { return prefixes_.get(); }
  const Counter& operator[](size_t index) const { return counters_[index]; }

  // ---- For the store
  // A prefix that stays keeps its counter.
  void count(ReadContext& store, const std::shared_ptr<const PrefixSet>& prefixes);
  // `replaced`: the key's live version until now, or null. REQUIRES of both: prefixes() is not null.
  void on_added(std::string_view key, const KeyVersion& version, const KeyVersion* replaced);
  void on_compacted(std::string_view key, const KeyVersion& version);

 private:
  void set_prefixes(std::shared_ptr<const PrefixSet> prefixes);
  // False: all is counted.
  bool count_slice(const KeyIndex& index);
  void count_in_slices(ReadContext& store);
  UsageSums* sums_with(std::string_view key);

  std::shared_ptr<const PrefixSet> prefixes_;
  std::vector<Counter> counters_;
  bool is_counting_ = false;
};

}  // namespace quorate::mvcc
