// Between the library's public types and bytes, and those of core.
#pragma once

#include "quorate/raftlib.h"
#include "raft/raft.h"

namespace quorate::raftlib {

plugin::Buffer buffer_of(std::string_view bytes);
Membership membership_of(const raft::Config& config);
raft::Config config_of(const Membership& membership);
raft::SnapshotMeta meta_of(const Snapshot& snapshot);
std::vector<Entry> entries_of(const std::vector<raft::Entry>& entries);

// Both throw std::invalid_argument where RaftCore would abort.
raft::Options core_options(const Options& options);
raft::Restored restored_from(const StoredState& state);

// A message as docs/formats.md describes it. `snapshot_data` travels only with an InstallSnapshot.
std::string encode(const raft::Message& message, std::string_view snapshot_data);
struct Decoded {
  raft::Message message;
  std::string_view snapshot_data;  // points into the bytes
};
std::optional<Decoded> decode(std::string_view bytes);

}  // namespace quorate::raftlib
