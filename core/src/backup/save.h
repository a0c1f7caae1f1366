// Turns a frozen state of the store into an etcd snapshot: a bbolt file followed by its SHA-256.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/buckets.h"
#include "mvcc/store.h"
#include "quorate/sha256.h"

namespace quorate::backup {

// The file's first pages hold its size. That follows from a first pass over the state records, and from the
// number and size of the keys' records, which are read only once. Damage to those may therefore show after
// bytes were produced, but always before the digest. Memory: a step, the largest record, 16 bytes for each
// lease, and the users and roles. [serial], any thread; step() blocks.
class Saver final : private plugin::ReadSink {
 public:
  Saver(mvcc::Store::Frozen frozen, std::vector<Member> members, std::unique_ptr<Sha256> sha256);

  // Does about a megabyte of work. *bytes: the next ones of the database, often none; they live until the
  // next call. Errors: corruption (of the engine), view_expired, io. REQUIRES: !done(), no error so far.
  plugin::Status step(std::string_view* bytes);
  bool done() const { return !digest_.empty(); }
  // Of the database without its digest. Known once step() has produced bytes.
  uint64_t size() const { return layout_->pages * BoltWriter::kPageBytes; }
  // REQUIRES: done().
  const std::string& digest() const { return digest_; }

 private:
  struct Pass {
    explicit Pass(std::string* out) : writer(out), state(&writer) {}
    BoltWriter writer;
    StateWriter state;
    uint32_t keyspace = mvcc::kMetaKeyspace;
    std::string resume{mvcc::kNodeMetaPrefix};  // the next key
    mvcc::Contents found;
  };
  uint32_t entry(uint64_t position, uint32_t found, plugin::ByteView key,
                 plugin::ByteView value) noexcept override;
  plugin::Status take(plugin::ByteView key, plugin::ByteView stored);
  plugin::Status read();
  void begin_output();
  plugin::Status end_records();
  void pad();

  const plugin::Ref<plugin::ReadView> view_;
  const mvcc::State state_;
  const uint64_t records_, record_bytes_;  // at most
  const std::vector<Member> members_;
  const std::unique_ptr<Sha256> sha256_;
  std::optional<Pass> pass_;
  std::optional<BoltLayout> layout_;  // known in the second pass
  std::string out_, digest_;
  uint64_t step_bytes_ = 0;
  bool paused_ = false;
  bool is_padding_ = false;
  plugin::Status status_;
};

}  // namespace quorate::backup
