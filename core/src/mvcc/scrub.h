// Compares the engine with what it was given, a little at a time and for ever: records that nobody reads, and
// those that are always answered from memory, are looked at, too.
//
// A pass goes through the ranges of the ledger and then through the meta records. Each step takes a view,
// reads at most kStepCost of a range, and rests for the interval without the view, which would keep the
// engine from freeing space. The meta records need one view, so their steps follow each other, and all rests
// follow the last one. Whether a record is what was written its checksum shows, and whether one is missing or
// left over the range's tally; a range that has changed since its first step waits for the next pass. So the
// members of a cluster, whose state hashes are equal, hold equal contents, whatever their engines are, and
// one that is alone finds out as well. Index records are compared with their records in the same step.
//
// [loop] What it finds is told by report_damage() of the engine.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "mvcc/engine_writer.h"
#include "quorate/runtime.h"

namespace quorate::mvcc {

class Scrub {
 public:
  static constexpr uint64_t kStepCost = 256u << 10;  // bytes; an entry counts for kEntryCost more than it has
  static constexpr uint64_t kEntryCost = 100;
  static constexpr uint64_t kStepsOfPass = 5;  // a pass takes that many intervals at least

  // How many records were written again, and what is lost for good; empty: nothing.
  using Mended = UniqueFunction<void(uint64_t written, const std::string& lost)>;
  // Looks for what the engine lacks of the main revisions [from, to), and writes it again (mend.h).
  using Mender = std::function<void(int64_t from, int64_t to, Mended done)>;

  // With a scrub_interval_ns of 0 it does nothing. The writer and the size are borrowed.
  Scrub(const Runtime& runtime, EngineSession* engine, EngineWriter* writer, const StoreOptions& options,
        const uint64_t* logical_size, Mender mender)
      : runtime_(runtime),
        engine_(*engine),
        writer_(*writer),
        interval_ns_(options.scrub_interval_ns),
        pass_ns_(options.scrub_pass_ns),
        logical_size_(logical_size),
        mender_(std::move(mender)) {}
  ~Scrub();
  Scrub(const Scrub&) = delete;
  Scrub& operator=(const Scrub&) = delete;

  // Once the ledger is what the engine was found with. The first pass skips `offset` ranges, modulo their
  // number.
  void start(uint64_t offset);
  // Gives back the view of the meta records, if it is open; they are read anew after a rest. What Lane::kBulk
  // is given next finds it gone.
  void release_view();
  // Nothing is begun any more.
  void end_callbacks();

 private:
  class Part;

  uint64_t step_interval_ns() const;
  void rest(uint64_t for_ns);
  void step();
  std::shared_ptr<Part> next_part() const;
  void on_read(const std::shared_ptr<Part>& part);
  std::string compare(const Part& part);
  void mend(const std::shared_ptr<Part>& part, const std::string& wrong);
  void advance(const Part& part);

  const Runtime runtime_;
  EngineSession& engine_;
  EngineWriter& writer_;
  const uint64_t interval_ns_, pass_ns_;
  const uint64_t* const logical_size_;
  const Mender mender_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  TimerId timer_ = 0;
  std::shared_ptr<Part> part_;  // that has been begun
  int64_t next_ = 0;            // main revision: where the next part begins
  int64_t stride_ = INT64_MAX;  // revisions of a step
  uint64_t pass_began_ns_ = 0;
  uint64_t busy_ns_ = 0;  // in this pass
};

}  // namespace quorate::mvcc
