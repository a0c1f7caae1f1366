#include "mvcc/hash/kept_revisions.h"

#include <memory>
#include <string>
#include <vector>

namespace quorate::mvcc {
namespace {

class KeptRevisionsWalk : public std::enable_shared_from_this<KeptRevisionsWalk> {
 public:
  KeptRevisionsWalk(ReadContext& store, int64_t revision, int64_t compacted,
                    UniqueFunction<void(KeptRevisions)> done)
      : store_(store), revision_(revision), compacted_(compacted), done_(std::move(done)) {}

  void run_slice() {
    while (walk_slice()) {
      if (kept_.has_live_keys || revision_ == compacted_ || compacted_ <= 0) return done_(std::move(kept_));
      kept_.is_unfiltered = true;
      revision_ = compacted_;
    }
    store_.post_slice([self = shared_from_this()] { self->run_slice(); });
  }

 private:
  static constexpr size_t kSliceKeys = 8192;

  // Returns whether it has reached the end of the index. The next slice then begins at the first key again.
  bool walk_slice() {
    size_t visited = 0;
    std::string next_key;
    std::vector<Revision> found;
    store_.index.scan(next_key_.empty() ? api::Interval::all() : api::Interval::from(next_key_),
                      [&](KeyEntry& entry) {
                        if (++visited <= kSliceKeys)
                          visit(entry, found);
                        else
                          next_key = entry.key();
                        return visited <= kSliceKeys;
                      });
    kept_.revisions.add(std::move(found));
    next_key_ = std::move(next_key);
    return visited <= kSliceKeys;
  }

  void visit(const KeyEntry& entry, std::vector<Revision>& found) {
    KeyVersion version;
    if (!entry.at(revision_, &version)) return;
    if (version.mod.main <= compacted_) found.push_back(version.mod);
    if (kept_.has_live_keys || kept_.is_unfiltered) return;
    const bool is_created_again = version.create_main == revision_ && entry.live_at(revision_ - 1);
    kept_.has_live_keys = !is_created_again;
  }

  ReadContext& store_;
  int64_t revision_;
  const int64_t compacted_;
  UniqueFunction<void(KeptRevisions)> done_;
  KeptRevisions kept_;
  std::string next_key_;
};

}  // namespace

void collect_kept_revisions(ReadContext& store, int64_t revision, int64_t compacted,
                            UniqueFunction<void(KeptRevisions)> done) {
  std::make_shared<KeptRevisionsWalk>(store, revision, compacted, std::move(done))->run_slice();
}

}  // namespace quorate::mvcc
