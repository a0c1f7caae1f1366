// Computes the checksum of HashKV by the rule of etcd 3.7.1, from records that come in ascending order.
//
// Every record above the compacted revision counts. Of the others, only the kept ones count, and never a
// tombstone. A second checksum, the bumped one, is that of Store::hash_kv_bumped().
//
// [serial], any thread. It does no I/O. Private to mvcc.
#pragma once

#include "mvcc/hash/kept_revisions.h"

namespace quorate::mvcc {

class KvDigest {
 public:
  // The checksum of no record at all.
  static uint32_t seed();

  // With a `bump` of 0, the bumped checksum is not computed.
  KvDigest(int64_t compacted, KeptRevisions kept, int64_t bump)
      : compacted_(compacted), kept_(std::move(kept)), bump_(bump) {}

  // `key` is the record's key in the engine. REQUIRES: `revision` is above that of every earlier call.
  void add(Revision revision, bool tombstone, plugin::ByteView key, plugin::ByteView record);

  uint32_t hash() const { return hash_; }
  uint32_t bumped_hash() const;

 private:
  bool counts(Revision revision, bool tombstone);

  const int64_t compacted_;
  KeptRevisions kept_;
  const int64_t bump_;
  uint32_t hash_ = seed(), bumped_hash_ = seed();
  bool has_added_bump_ = false;
};

}  // namespace quorate::mvcc
