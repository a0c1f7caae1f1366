#include "mvcc/hash/kv_digest.h"

#include "base/crc32c.h"
#include "mvcc/records.h"

namespace quorate::mvcc {
namespace {

uint32_t extend_by_record(uint32_t hash, plugin::ByteView key, plugin::ByteView record) {
  return crc32c(record.data, record.size, crc32c(key.data, key.size, hash));
}

}  // namespace

uint32_t KvDigest::seed() {
  constexpr std::string_view kBucket = "key";  // in which etcd stores the records
  return crc32c(kBucket.data(), kBucket.size());
}

void KvDigest::add(Revision revision, bool tombstone, plugin::ByteView key, plugin::ByteView record) {
  if (!counts(revision, tombstone)) return;
  hash_ = extend_by_record(hash_, key, record);
  if (bump_ == 0) return;
  if (revision.main > bump_) {
    bumped_hash_ = bumped_hash();
    has_added_bump_ = true;
  }
  // etcd takes the bump's record for a live key, and so never leaves its filter out.
  if (kept_.is_unfiltered && revision.main <= compacted_) return;
  bumped_hash_ = extend_by_record(bumped_hash_, key, record);
}

uint32_t KvDigest::bumped_hash() const {
  if (bump_ == 0 || has_added_bump_) return bumped_hash_;
  const RecordKey key({bump_, 0}, false);
  return crc32c(key.view().data, key.view().size, bumped_hash_);
}

bool KvDigest::counts(Revision revision, bool tombstone) {
  if (revision.main > compacted_) return true;
  if (tombstone) return false;
  return kept_.revisions.contains(revision);
}

}  // namespace quorate::mvcc
