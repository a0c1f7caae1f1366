#include "wal/spare_pool.h"

#include "base/assert.h"
#include "base/buggify.h"
#include "base/durations.h"

namespace quorate::wal {

SparePool::SparePool(const SegmentDirectory& directory, DiskJobs& jobs, Clock& clock, uint64_t segment_bytes,
                     const std::vector<uint64_t>& found, uint64_t next_number)
    : directory_(directory),
      jobs_(jobs),
      clock_(clock),
      segment_bytes_(segment_bytes),
      next_number_(next_number) {
  for (const uint64_t number : found) add_created(number);
}

SparePool::Spare SparePool::take() {
  QUORATE_ASSERT(!empty(), "the writer makes a spare before it needs a segment");
  const Spare spare = spares_.front();
  spares_.pop_front();
  return spare;
}

void SparePool::create_ahead() {
  if (is_creating_ || !wants_more() || clock_.monotonic_ns() < retry_ns_ ||
      buggify("wal: no spare is claimed ahead", 300'000))
    return;
  is_creating_ = true;
  const uint64_t number = new_number();
  jobs_.run(
      Lane::kBulk,
      [directory = directory_, number, bytes = segment_bytes_] {
        return directory.make_spare(number, bytes);
      },
      [this, number](const Status& status) {
        is_creating_ = false;
        if (status.ok())
          add_created(number);
        else
          retry_ns_ = clock_.monotonic_ns() + kSecond;
      });
}

}  // namespace quorate::wal
