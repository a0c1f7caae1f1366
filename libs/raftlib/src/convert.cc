#include "convert.h"

#include <algorithm>
#include <stdexcept>

#include "base/crc32c.h"
#include "peer/frame.h"
#include "wire/reader.h"

namespace quorate::raftlib {
namespace {

enum Field : uint32_t { kFrame = 1, kSnapshotData = 2, kSnapshotChecksum = 3 };

static_assert(static_cast<int>(Entry::Type::kCommand) == static_cast<int>(raft::EntryType::kNormal));
static_assert(static_cast<int>(Entry::Type::kMembershipChange) ==
              static_cast<int>(raft::EntryType::kConfChange));
static_assert(static_cast<int>(Entry::Type::kNoOp) == static_cast<int>(raft::EntryType::kNoOp));

void require(bool condition, const char* rule) {
  if (!condition) throw std::invalid_argument(std::string("raft: ") + rule);
}

uint32_t checksum_of(std::string_view bytes) {
  return crc32c(reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size());
}

}  // namespace

plugin::Buffer buffer_of(std::string_view bytes) {
  return plugin::Buffer::copy_of({bytes.data(), bytes.size()});
}

Membership membership_of(const raft::Config& config) {
  Membership membership;
  for (const MemberId id : config.voters) membership.voters.push_back(id.value);
  for (const MemberId id : config.learners) membership.learners.push_back(id.value);
  return membership;
}

raft::Config config_of(const Membership& membership) {
  raft::Config config;
  for (const NodeId id : membership.voters) config.voters.insert(MemberId(id));
  for (const NodeId id : membership.learners) config.learners.insert(MemberId(id));
  return config;
}

raft::SnapshotMeta meta_of(const Snapshot& snapshot) {
  return {Index(snapshot.index), Term(snapshot.term), config_of(snapshot.membership)};
}

std::vector<Entry> entries_of(const std::vector<raft::Entry>& entries) {
  std::vector<Entry> result;
  result.reserve(entries.size());
  for (const raft::Entry& entry : entries) {
    result.push_back({entry.index.value, entry.term.value, static_cast<Entry::Type>(entry.type),
                      std::string(std::string_view(entry.data.chars(), entry.data.size()))});
  }
  return result;
}

raft::Options core_options(const Options& options) {
  require(options.id != 0, "Options::id is 0");
  require(options.seed != 0, "Options::seed is 0; give a new random number at every start");
  require(options.heartbeat_ticks != 0 && options.election_ticks / 3 >= options.heartbeat_ticks,
          "Options::election_ticks must be at least three times heartbeat_ticks, which must not be 0");
  require(options.election_ticks <= 1'000'000, "Options::election_ticks is over 1,000,000");
  require(options.snapshot_retry_ticks != 0, "Options::snapshot_retry_ticks is 0");
  require(options.max_append_bytes != 0 && options.max_append_bytes <= 1u << 20,
          "Options::max_append_bytes must be from 1 byte to 1 MiB");
  raft::Options core;
  core.id = MemberId(options.id);
  core.seed = options.seed;
  core.heartbeat_ticks = options.heartbeat_ticks;
  core.election_ticks = options.election_ticks;
  core.rank_ticks = core.retry_ticks = std::max(1u, options.election_ticks / 10);
  core.jitter_ticks = std::max(2u, options.election_ticks / 25);
  core.max_append_bytes = options.max_append_bytes;
  return core;
}

raft::Restored restored_from(const StoredState& state) {
  const Snapshot& snapshot = state.snapshot;
  raft::Restored restored;
  restored.hard_state = {Term(state.hard_state.term), MemberId(state.hard_state.vote)};
  restored.base = {Index(snapshot.index), Term(snapshot.term)};
  restored.applied = restored.base.index;
  restored.config = config_of(snapshot.membership);
  require(raft::check(restored.config) == nullptr && !restored.config.is_member(MemberId(0)),
          "the membership names node 0, or a node as both voter and learner");
  if (snapshot.index == 0) {
    require(snapshot.term == 0 && restored.config == raft::Config() && state.entries.empty(),
            "the stored state has no snapshot; start a new cluster from bootstrap()");
  } else {
    require(snapshot.term != 0 && !restored.config.voters.empty(), "the snapshot has no term or no voter");
  }
  raft::RaftLog::Position last = restored.base;
  restored.entries.reserve(state.entries.size());
  for (const Entry& entry : state.entries) {
    require(entry.index == last.index.value + 1,
            "the stored entries do not follow the snapshot without gaps");
    require(entry.term >= last.term.value, "the terms of the stored entries decrease");
    require(entry.type <= Entry::Type::kNoOp, "a stored entry has an unknown type");
    last = {Index(entry.index), Term(entry.term)};
    restored.entries.push_back(
        {last.term, last.index, static_cast<raft::EntryType>(entry.type), buffer_of(entry.data)});
  }
  return restored;
}

std::string encode(const raft::Message& message, std::string_view snapshot_data) {
  peer::FrameWriter frames;
  frames.add(message);
  const std::vector<plugin::Buffer> pieces = frames.take();
  size_t size = 0;
  for (const plugin::Buffer& piece : pieces) size += piece.size();
  wire::Writer out(size + 16);
  out.message_header(kFrame, size);
  for (const plugin::Buffer& piece : pieces) out.append({piece.chars(), piece.size()});
  if (std::holds_alternative<raft::InstallSnapshot>(message)) {
    // Before the data and never 0, so that a message that was cut short cannot pass for an empty snapshot.
    out.varint_field(kSnapshotChecksum, uint64_t{checksum_of(snapshot_data)} + 1);
    out.bytes_field(kSnapshotData, snapshot_data);
  }
  return std::string(out.view());
}

std::optional<Decoded> decode(std::string_view bytes) {
  std::string_view frame, data;
  uint64_t checksum = 0;
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.number() == kFrame && fields.is_bytes()) frame = fields.bytes();
    if (fields.number() == kSnapshotData && fields.is_bytes()) data = fields.bytes();
    if (fields.number() == kSnapshotChecksum && fields.is_varint()) checksum = fields.varint();
  }
  std::vector<raft::Message> messages;
  const char* error = nullptr;
  if (!fields.ok() || !peer::read_frame(buffer_of(frame), &messages, &error) || messages.size() != 1)
    return std::nullopt;
  if (const auto* install = std::get_if<raft::InstallSnapshot>(&messages[0])) {
    if (checksum != uint64_t{checksum_of(data)} + 1 || install->snapshot.config.joint()) return std::nullopt;
  }
  return Decoded{std::move(messages[0]), data};
}

}  // namespace quorate::raftlib
