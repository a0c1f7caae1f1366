#include "server/disk/force_marker.h"

#include <set>
#include <sstream>

#include "base/crc32c.h"
#include "base/mutant.h"

namespace quorate::server {

plugin::Status ForceMarker::write(Index last, const std::vector<uint64_t>& members) const {
  return replace_file(files_, path_, [&](const std::string& temporary, File& file) {
    plugin::FileStat stat;
    if (plugin::Status s = files_.stat(temporary.c_str(), &stat); !s.ok()) return s;
    std::ostringstream fields;
    fields << ' ' << stat.born_unix_ns << ' ' << last.value;
    for (const uint64_t id : members) fields << ' ' << id;
    std::string text = fields.str();
    text = std::to_string(crc32c(text.data(), text.size())) + text;
    return file.write_at(0, {text.data(), text.size()});
  });
}

plugin::Status ForceMarker::remove() const {
  if (plugin::FileStat stat; files_.stat(path_.c_str(), &stat).code() == plugin::Code::kNotFound) return {};
  if (plugin::Status s = files_.remove(path_.c_str()); !s.ok()) return s;
  return files_.sync_dir(directory_.c_str());
}

plugin::Status ForceMarker::is_used_up(const wal::Recovered& log, const Membership& members,
                                       bool* out) const {
  constexpr uint64_t kMaxBytes = 1 << 20;
  *out = false;
  plugin::FileStat stat;
  std::string text;
  plugin::Status status = files_.stat(path_.c_str(), &stat);
  if (status.ok()) status = read_file(files_, path_, kMaxBytes, &text);
  if (!status.ok()) return status.code() == plugin::Code::kNotFound ? plugin::Status() : status;

  std::istringstream fields(text);
  uint64_t checksum = 0, born_ns = 0;
  Index last;
  text.erase(0, text.find(' '));
  if (!(fields >> checksum >> born_ns >> last.value) || checksum != crc32c(text.data(), text.size())) {
    return {plugin::Code::kCorruption, path_ +
                                           " is damaged, so --force-new-cluster may be left over from an "
                                           "earlier start; start once without it"};
  }
  if (born_ns != stat.born_unix_ns) return {};
  std::set<uint64_t> known;
  for (uint64_t id = 0; fields >> id;) known.insert(id);
  for (const auto& [id, info] : members.members()) *out |= !known.contains(id) && !QUORATE_MUTANT(153);
  // The list lags behind the entries.
  for (const raft::Entry& entry : log.entries)
    *out |= entry.index > last && entry.type == raft::EntryType::kConfChange;
  return {};
}

}  // namespace quorate::server
