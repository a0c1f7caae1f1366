// The file in which periodic auto-compaction keeps its samples across restarts (docs/formats.md). It is only
// a hint: without it, history is kept for longer.
#pragma once

#include <memory>
#include <string>

#include "server/state/compactor.h"

namespace quorate::server {

// [loop]
class CompactionSamplesFile {
 public:
  // `node_id` tells this member's history from that of a restored or replaced one.
  CompactionSamplesFile(const Runtime& runtime, const std::string& member_directory, std::string node_id)
      : runtime_(runtime), path_(member_directory + "/compaction-samples"), node_id_(std::move(node_id)) {}

  // Blocks. Empty if the file is absent or damaged, or is of another node or interval.
  Compactor::Samples load(uint64_t interval_ns) const;
  // In the background. Does nothing while an earlier call is still writing, and logs the first failure.
  void save(uint64_t interval_ns, const Compactor::Samples& samples) const;

 private:
  struct Writer {
    bool is_busy = false, has_warned = false;
    plugin::Status status;
  };
  std::string header(uint64_t interval_ns) const;

  const Runtime runtime_;
  const std::string path_, node_id_;
  const std::shared_ptr<Writer> writer_ = std::make_shared<Writer>();
};

}  // namespace quorate::server
