// Store::hash_all(): hashes all that the engine holds, for Maintenance.Hash.
#include "mvcc/hash/hash_job.h"
#include "mvcc/store_impl.h"

namespace quorate::mvcc {
namespace {

class FullHashJob final : public HashJob {
 public:
  using HashJob::HashJob;

 private:
  void hash_engine(bool has_all_writes) override {
    if (has_all_writes) return run(scan_);
    finish(plugin::Status(plugin::Code::kNoSpace,
                          "the engine has not stored all writes: " + store().engine.why()));
  }

  void on_scanned() override {
    result().hash = scan_.hash();
    finish({});
  }

  FullScan scan_;
};

}  // namespace

void StoreImpl::hash_all(UniqueFunction<void(const Hash&)> done, UniqueFunction<bool()> wanted) {
  HashJob::Caller caller{std::move(done), std::move(wanted)};
  std::make_shared<FullHashJob>(parts_.reads, parts_.writer, std::move(caller))->start(parts_.state.revision);
}

}  // namespace quorate::mvcc
