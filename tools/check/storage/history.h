// The model of a sequence of batches: what a store holds after any number of them.
#pragma once

#include "tools/check/storage/storage_harness.h"

namespace quorate::check {

// Made from a seed, and constant afterwards, so all threads may ask it.
class History {
 public:
  History(uint64_t seed, uint64_t batches, bool delete_range);

  uint64_t size() const { return batches_.size(); }
  const Batch& batch(uint64_t number) const { return batches_[number - 1]; }  // from 1

  // Null if the key is absent after the first `n` batches.
  const std::string* value(uint64_t n, uint32_t keyspace, const std::string& key) const;
  Model::Map keyspace(uint64_t n, uint32_t keyspace) const;
  // A key that some batch changes.
  const std::string& any_key(uint32_t keyspace, std::mt19937_64& random) const;

  // The number of batches that a new view holds. Fails the check unless it holds exactly the first ones, and
  // from `least` to `most` of them.
  uint64_t require_prefix(Subject* subject, uint64_t least, uint64_t most) const;

 private:
  using Versions = std::map<uint64_t, const std::string*>;  // by batch; null: deleted

  std::vector<Batch> batches_;
  std::map<std::string, Versions> versions_[kKeyspaces];
  std::vector<std::string> keys_[kKeyspaces];
};

}  // namespace quorate::check
