// Runs the log's blocking file operations on the executor's worker threads, except the writes of batches.
//
// A job keeps its owner alive until it has ended. The owner holds the directory's lock file, so no other log
// can open the directory while a job may still change it. After close(), jobs that were started still do
// their work, but no callback runs and no job is repeated.
//
// [loop] It is a field of its owner.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "wal/wal.h"

namespace quorate::wal {

class DiskJobs {
 public:
  using Work = UniqueFunction<Status()>;
  using Done = UniqueFunction<void(const Status&)>;
  using ShareOwner = std::function<std::shared_ptr<void>()>;

  // `clock` limits the rate of warnings.
  DiskJobs(const Runtime& runtime, Clock& clock, ShareOwner share_owner)
      : runtime_(runtime), clock_(clock), share_owner_(std::move(share_owner)) {}
  DiskJobs(const DiskJobs&) = delete;
  DiskJobs& operator=(const DiskJobs&) = delete;

  // Runs `work` on the lane, and then `done` with its result on the loop.
  void run(Lane lane, Work work, Done done);
  // The same, but `work` is repeated after a pause for as long as it finds no free file descriptor (kBusy).
  // Clients can use those up, and that must not fail the log.
  void run_retrying(Lane lane, Work work, Done done);
  void close() { is_closed_ = true; }

 private:
  void warn_of_descriptors(const Status& why);

  const Runtime& runtime_;
  Clock& clock_;
  const ShareOwner share_owner_;
  uint64_t next_warning_ns_ = 0;
  bool is_closed_ = false;
};

}  // namespace quorate::wal
