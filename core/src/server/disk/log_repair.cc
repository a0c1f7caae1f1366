#include "server/disk/log_repair.h"

#include "base/crc32c.h"
#include "server/disk/data_dir.h"
#include "server/disk/origin.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

constexpr uint64_t kMaxNote = 1u << 20;
constexpr size_t kChecksum = 4;

std::string encode(const LogNote& note) {
  wire::Writer out;
  out.varint_field(1, note.metadata.cluster.value);
  out.varint_field(2, note.metadata.member.value);
  out.bytes_field(3, note.metadata.node_id);
  out.varint_field(4, note.term.value);
  out.bytes_field(5, note.members);
  out.bytes_field(6, note.log_directory);
  out.bytes_field(7, note.started_as);
  out.bytes_field(8, note.data_directory);
  const uint32_t checksum = crc32c(out.view().data(), out.size());
  std::string bytes(kChecksum, '\0');
  for (size_t i = 0; i < kChecksum; ++i) bytes[i] = static_cast<char>(checksum >> (8 * i));
  return bytes.append(out.view());
}

bool decode(std::string_view bytes, LogNote* out) {
  if (bytes.size() < kChecksum) return false;
  uint32_t checksum = 0;
  for (size_t i = 0; i < kChecksum; ++i)
    checksum |= static_cast<uint32_t>(static_cast<uint8_t>(bytes[i])) << (8 * i);
  bytes.remove_prefix(kChecksum);
  if (crc32c(bytes.data(), bytes.size()) != checksum) return false;
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.is_varint()) {
      if (fields.number() == 1) out->metadata.cluster = ClusterId(fields.varint());
      if (fields.number() == 2) out->metadata.member = MemberId(fields.varint());
      if (fields.number() == 4) out->term = Term(fields.varint());
    } else if (fields.is_bytes()) {
      if (fields.number() == 3) out->metadata.node_id = std::string(fields.bytes());
      if (fields.number() == 5) out->members = std::string(fields.bytes());
      if (fields.number() == 6) out->log_directory = std::string(fields.bytes());
      if (fields.number() == 7) out->started_as = std::string(fields.bytes());
      if (fields.number() == 8) out->data_directory = std::string(fields.bytes());
    }
  }
  out->metadata.config = std::string(kRelearns);
  return fields.ok() && out->metadata.member;
}

}  // namespace

Status write_note(FileSystem& files, const std::string& path, const LogNote& note) {
  return replace_file(files, path, [bytes = encode(note)](const std::string&, File& file) {
    return file.write_at(0, {bytes.data(), bytes.size()});
  });
}

Status read_note(FileSystem& files, const std::string& path, LogNote* out) {
  std::string bytes;
  if (Status s = read_file(files, path, kMaxNote, &bytes); !s.ok()) return s;
  return decode(bytes, out) ? Status() : Status(Code::kCorruption, path + " is damaged");
}

Status put_engine_aside(FileSystem& files, const std::string& member_directory, const std::string& name) {
  const std::string from = member_directory + "/" + name, to = from + std::string(kAside);
  plugin::FileStat stat;
  // Something is there already: that is the member's data, and this an attempt that a crash ended.
  if (files.stat(to.c_str(), &stat).ok()) return remove_tree(files, from);
  return files.rename(from.c_str(), to.c_str());
}

Status check_own_log(FileSystem& files, const std::string& member_directory, const std::string& wal_directory,
                     const wal::Metadata& log) {
  const std::string path = member_directory + "/" + std::string(kIdentity);
  LogNote kept;
  const Status read = read_note(files, path, &kept);
  if (!read.ok() && was_restored_with_other_log(files, member_directory, log.node_id))
    return Status(Code::kIncompatible, "the write-ahead log in " + wal_directory +
                                           " is not the one that the restore of " + member_directory +
                                           " made: start with the --wal-dir that the restore had, or move "
                                           "this log and that directory away, and "
                                           "restore again with this --wal-dir");
  if (!read.ok() || kept.metadata.node_id == log.node_id) return {};
  return Status(Code::kIncompatible,
                "the write-ahead log in " + wal_directory + " belongs to another member than " + path +
                    ", whose log was in " +
                    (kept.log_directory.empty() ? member_directory + "/wal" : kept.log_directory) +
                    ": give the --data-dir and --wal-dir of one node, or restore both from one copy");
}

Status put_aside(FileSystem& files, const std::string& member_directory, const std::string& wal_directory) {
  Status status;
  for (const std::string& name : list_names(files, member_directory, &status)) {
    if (!DataDir::is_engine(name)) continue;
    if (Status s = put_engine_aside(files, member_directory, name); !s.ok()) return s;
  }
  if (!status.ok()) return status;
  for (const std::string& name : list_names(files, wal_directory, &status)) {
    const std::string from = wal_directory + "/" + name, to = from + std::string(kAside);
    plugin::FileStat stat;
    Status moved;
    if (name.starts_with("spare-") || (name.ends_with(".wal") && files.stat(to.c_str(), &stat).ok())) {
      moved = files.remove(from.c_str());
    } else if (name.ends_with(".wal")) {
      moved = files.rename(from.c_str(), to.c_str());
    }
    if (!moved.ok()) return moved;
  }
  if (!status.ok()) return status;
  if (Status s = files.sync_dir(wal_directory.c_str()); !s.ok()) return s;
  return files.sync_dir(member_directory.c_str());
}

Status undo_quarantine(FileSystem& files, const std::string& member_directory,
                       const std::string& wal_directory, bool drops_current) {
  for (const std::string& directory : {member_directory, wal_directory}) {
    Status status;
    // The names are sorted, so each comes before its quarantined version.
    for (const std::string& name : list_names(files, directory, &status)) {
      const std::string path = directory + "/" + name;
      if (name.ends_with(kAside)) {
        const std::string original = path.substr(0, path.size() - kAside.size());
        if (DataDir::is_engine(name.substr(0, name.size() - kAside.size())))
          (void)remove_tree(files, original);
        status = files.rename(path.c_str(), original.c_str());
      } else if (drops_current && DataDir::is_engine(name)) {
        status = remove_tree(files, path);
      } else if (drops_current && name.ends_with(".wal")) {
        status = files.remove(path.c_str());
      }
      if (!status.ok()) break;
    }
    if (!status.ok()) return status;
  }
  return {};
}

void drop_aside(FileSystem& files, const std::string& member_directory, const std::string& wal_directory) {
  for (const std::string& directory : {member_directory, wal_directory}) {
    Status status;
    for (const std::string& name : list_names(files, directory, &status)) {
      if (!name.ends_with(kAside)) continue;
      const std::string path = directory + "/" + name;
      plugin::FileStat stat;
      if (!files.stat(path.c_str(), &stat).ok()) continue;
      (void)(stat.is_directory != 0 ? remove_tree(files, path) : files.remove(path.c_str()));
    }
  }
}

}  // namespace quorate::server
