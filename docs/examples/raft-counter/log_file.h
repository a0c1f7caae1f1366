// A node's stored state, as one file of checksummed records. The first record has a snapshot; each has a hard
// state and entries. Every error throws, and the process must then end: a failed fsync cannot be retried.
#pragma once

#include <fcntl.h>
#include <quorate/raftlib.h>
#include <sys/file.h>
#include <unistd.h>
#include <zlib.h>

#include <filesystem>
#include <fstream>
#include <iomanip>
#include <sstream>

namespace raft = quorate::raftlib;

inline int check(int result, const std::string& what) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), what);
  return result;
}

class LogFile {
 public:
  explicit LogFile(const std::string& folder) : path_(folder + "/log") {
    if (std::filesystem::create_directory(folder)) {
      const int parent = check(open((folder + "/..").c_str(), O_RDONLY), folder);
      check(fsync(parent), folder);
      close(parent);
    }
    folder_ = check(open(folder.c_str(), O_RDONLY), folder);
    check(flock(folder_, LOCK_EX | LOCK_NB), folder + " is in use");
  }

  // None: there is no file yet. Call replace() before append().
  std::optional<raft::StoredState> load() const {
    if (!std::filesystem::exists(path_)) return std::nullopt;
    std::string bytes(std::filesystem::file_size(path_), '\0');
    if (!std::ifstream(path_).read(bytes.data(), std::ssize(bytes)))
      throw std::runtime_error("cannot read " + path_);
    raft::StoredState state;
    std::string_view rest = bytes;
    if (!read_record(&rest, &state, true)) throw std::runtime_error(path_ + " is damaged");
    while (read_record(&rest, &state, false)) continue;
    // A crash can tear only the last record, which was never acknowledged.
    for (; !rest.empty(); rest.remove_prefix(1))
      if (payload_of(rest))
        throw std::runtime_error(path_ + " is damaged; replace this node by one with a new id");
    return state;
  }

  void replace(const raft::StoredState& state) {
    const raft::Snapshot& snapshot = state.snapshot;
    std::ostringstream out;  // the counter has no learners, so they are not stored
    out << snapshot.index << ' ' << snapshot.term << ' ' << std::quoted(snapshot.data) << ' '
        << snapshot.membership.voters.size() << ' ';
    for (const raft::NodeId id : snapshot.membership.voters) out << id << ' ';
    if (file_ >= 0) close(file_);
    file_ = check(open((path_ + ".new").c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0600), path_);
    append(state.hard_state, state.entries, out.str());
    std::filesystem::rename(path_ + ".new", path_);
    check(fsync(folder_), path_);
  }

  void append(const std::optional<raft::HardState>& changed, const std::vector<raft::Entry>& entries,
              const std::string& snapshot = {}) {
    if (!changed && entries.empty()) return;
    hard_state_ = changed.value_or(hard_state_);
    std::ostringstream out;
    out << snapshot << hard_state_.term << ' ' << hard_state_.vote;
    for (const raft::Entry& e : entries)
      out << ' ' << e.index << ' ' << e.term << ' ' << static_cast<int>(e.type) << ' ' << std::quoted(e.data);
    const std::string payload = out.str();
    const Header header{payload.size(), checksum(payload)};
    const std::string record = std::string(reinterpret_cast<const char*>(&header), sizeof header) + payload;
    for (std::string_view rest = record; !rest.empty();)
      rest.remove_prefix(check(static_cast<int>(write(file_, rest.data(), rest.size())), path_));
    check(fdatasync(file_), path_);
  }

 private:
  struct Header {
    uint64_t size, checksum;
  };
  static uint64_t checksum(std::string_view bytes) {
    return crc32_z(0, reinterpret_cast<const Bytef*>(bytes.data()), bytes.size());
  }
  // None: `bytes` does not begin with a whole record.
  static std::optional<std::string_view> payload_of(std::string_view bytes) {
    Header header{};
    bytes.remove_prefix(bytes.copy(reinterpret_cast<char*>(&header), sizeof header));
    if (header.size == 0 || header.size > bytes.size()) return std::nullopt;
    bytes = bytes.substr(0, header.size);
    return checksum(bytes) == header.checksum ? std::optional(bytes) : std::nullopt;
  }
  static bool read_record(std::string_view* rest, raft::StoredState* state, bool has_snapshot) {
    const std::optional<std::string_view> payload = payload_of(*rest);
    if (!payload) return false;
    rest->remove_prefix(sizeof(Header) + payload->size());
    std::istringstream in{std::string(*payload)};
    raft::Snapshot& snapshot = state->snapshot;
    size_t voters = 0;
    if (has_snapshot) in >> snapshot.index >> snapshot.term >> std::quoted(snapshot.data) >> voters;
    for (; voters != 0; --voters) in >> snapshot.membership.voters.emplace_back();
    in >> state->hard_state.term >> state->hard_state.vote;
    raft::Entry entry;
    for (int type = 0; in >> entry.index >> entry.term >> type >> std::quoted(entry.data);) {
      entry.type = static_cast<raft::Entry::Type>(type);
      state->entries.resize(entry.index - snapshot.index - 1);  // a later record overwrites earlier ones
      state->entries.push_back(entry);
    }
    return true;
  }

  const std::string path_;
  int folder_ = -1, file_ = -1;
  raft::HardState hard_state_;
};
