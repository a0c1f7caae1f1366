// Where the blocks of a table end.
#pragma once

#include <rocksdb/flush_block_policy.h>

#include <memory>
#include <utility>

namespace quorate::rocks {

// RocksDB appends a value of any size to a block that is not full, so reading a small record would also read
// the large one after it. With this policy a value of a block's size starts a new block. [thread-safe]
class BlockPolicyFactory final : public rocksdb::FlushBlockPolicyFactory {
 public:
  // RocksDB reads its options file back, and can only create a policy that it knows.
  const char* Name() const override { return by_size_.Name(); }
  rocksdb::FlushBlockPolicy* NewFlushBlockPolicy(const rocksdb::BlockBasedTableOptions& options,
                                                 const rocksdb::BlockBuilder& block) const override {
    return new Policy(by_size_.NewFlushBlockPolicy(options, block), options.block_size);
  }

 private:
  class Policy final : public rocksdb::FlushBlockPolicy {
   public:
    Policy(rocksdb::FlushBlockPolicy* by_size, size_t block_size)
        : by_size_(by_size), block_size_(block_size) {}
    bool Update(const rocksdb::Slice& key, const rocksdb::Slice& value) override {
      if (std::exchange(is_first_, false)) return false;  // the block is empty
      return value.size() >= block_size_ || by_size_->Update(key, value);
    }

   private:
    const std::unique_ptr<rocksdb::FlushBlockPolicy> by_size_;
    const size_t block_size_;
    bool is_first_ = true;
  };

  rocksdb::FlushBlockBySizePolicyFactory by_size_;
};

}  // namespace quorate::rocks
