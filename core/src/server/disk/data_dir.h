// The node's part of the data directory:
//
//   <data>/member/lock                 held while a process uses the directory
//   <data>/member/identity             who the member is, should the log not tell (log_repair.h)
//   <data>/member/wal/                 the log (or --wal-dir), and its stamp (stamp.h)
//   <data>/member/<engine>-<number>/   an engine's own files; the log's Base names the one in force
//
// After an import from etcd, whose files stay in <data>/member, all of this is in <data>/member/quorate, and
// a log outside it in <--wal-dir>/quorate.
//
// Blocking; used before the loop runs and after it has ended.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/runtime.h"

namespace quorate::server {

class DataDir {
 public:
  static constexpr char kImported[] = "quorate";
  // Where the member's files and its log are, or will be. `wal`: --wal-dir.
  static std::string member_of(FileSystem& files, const std::string& data);
  static std::string wal_of(FileSystem& files, const std::string& data, const std::string& wal);

  // Only sets the paths, for a caller that reads.
  void locate(FileSystem& files, const std::string& data, const std::string& wal);
  // Creates what is missing and takes the lock. Errors: busy (another process), incompatible (a directory
  // that etcd wrote), io, no_space.
  plugin::Status open(FileSystem& files, const std::string& data, const std::string& wal);
  const std::string& wal_directory() const { return wal_; }
  const std::string& member_directory() const { return member_; }
  std::string path(std::string_view engine_directory) const {
    return member_ + "/" + std::string(engine_directory);
  }

  // The name for an engine's directory that is not in use yet: "rocksdb-0000000000000001".
  plugin::Status new_engine_directory(std::string_view engine, std::string* name);
  // Whether a name in the member's directory is that of an engine's.
  static bool is_engine(std::string_view name);
  // The engine that a directory's name speaks of: "rocksdb".
  static std::string_view engine_of(std::string_view directory);
  // Deletes engine directories other than `keep`: leftovers of an install or a migration that was not
  // finished.
  plugin::Status remove_others(std::string_view keep);
  // An engine's directory with something in it, for a start that finds no log: bootstrap() makes the log
  // before the engine writes, so such a directory belongs to a log that is somewhere else, or gone. Empty:
  // there is none.
  plugin::Status find_used_engine(std::string* name) const;
  // Takes back the log's directory that open() made: a log that is moved there would end up inside it.
  void leave_as_found();
  void close() { lock_.reset(); }

 private:
  plugin::Status list(std::vector<std::string>* names) const;

  FileSystem* files_ = nullptr;
  std::string member_, wal_;
  bool made_wal_ = false;
  plugin::Ref<File> lock_;
};

// Deletes a directory and what is below it, to a bounded depth.
plugin::Status remove_tree(FileSystem& files, const std::string& path, int depth = 8);
std::vector<std::string> list_names(FileSystem& files, const std::string& path, plugin::Status* status);

// All of a small file. corruption: it has more than `most` bytes.
plugin::Status read_file(FileSystem& files, const std::string& path, uint64_t most, std::string* out);
// Makes a file under another name, has `fill` write it, and gives it this one. Durable when it returns.
plugin::Status replace_file(FileSystem& files, const std::string& path,
                            const std::function<plugin::Status(const std::string& temporary, File&)>& fill);

}  // namespace quorate::server
