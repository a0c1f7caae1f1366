#include "server/disk/data_dir.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>

#include "runtime/posix_pins.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

class Names final : public plugin::NameSink {
 public:
  void name(plugin::ByteView name) noexcept override { names.emplace_back(name.chars(), name.size); }
  std::vector<std::string> names;
};

bool is_engine_directory(std::string_view name) {
  const size_t dash = name.rfind('-');
  return dash != name.npos && dash > 0 && name.size() - dash - 1 == 16 &&
         std::all_of(name.begin() + static_cast<ptrdiff_t>(dash) + 1, name.end(),
                     [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); });
}

}  // namespace

std::vector<std::string> list_names(FileSystem& files, const std::string& path, Status* status) {
  Names sink;
  *status = files.list(path.c_str(), &sink);
  std::sort(sink.names.begin(), sink.names.end());
  return std::move(sink.names);
}

Status remove_tree(FileSystem& files, const std::string& path, int depth) {
  if (depth == 0) return Status(Code::kInvalid, path + ": nested too deeply to be ours");
  Status status;
  for (const std::string& name : list_names(files, path, &status)) {
    std::string child = path;
    child.append("/").append(name);
    plugin::FileStat stat;
    if (Status s = files.stat(child.c_str(), &stat); !s.ok()) return s;
    Status removed =
        stat.is_directory != 0 ? remove_tree(files, child, depth - 1) : files.remove(child.c_str());
    if (!removed.ok()) return removed;
  }
  return status.ok() ? files.remove(path.c_str()) : status;
}

Status read_file(FileSystem& files, const std::string& path, uint64_t most, std::string* out) {
  plugin::FileStat stat;
  if (Status s = files.stat(path.c_str(), &stat); !s.ok()) return s;
  if (stat.size > most) return Status(Code::kCorruption, path + ": too large to be ours");
  plugin::Ref<File> file;
  if (Status s = files.open(path.c_str(), plugin::kOpenRead, file.out()); !s.ok()) return s;
  out->resize(stat.size);
  uint64_t got = 0;
  if (Status s = file->read_at(0, out->data(), out->size(), &got); !s.ok()) return s;
  out->resize(got);
  return {};
}

Status replace_file(FileSystem& files, const std::string& path,
                    const std::function<Status(const std::string& temporary, File&)>& fill) {
  const std::string temporary = path + ".tmp";
  (void)files.remove(temporary.c_str());  // of an attempt that a crash ended
  plugin::Ref<File> file;
  if (Status s = files.open(temporary.c_str(), plugin::kOpenWrite | plugin::kOpenCreate, file.out()); !s.ok())
    return s;
  Status written = fill(temporary, *file);
  if (written.ok()) written = file->sync();
  if (written.ok()) written = files.rename(temporary.c_str(), path.c_str());
  if (written.ok()) return files.sync_dir(path.substr(0, path.rfind('/')).c_str());
  (void)files.remove(temporary.c_str());
  return written;
}

std::string DataDir::member_of(FileSystem& files, const std::string& data) {
  const std::string imported = data + "/member/" + kImported;
  plugin::FileStat stat;
  return files.stat(imported.c_str(), &stat).ok() ? imported : data + "/member";
}

std::string DataDir::wal_of(FileSystem& files, const std::string& data, const std::string& wal) {
  const std::string member = member_of(files, data);
  if (wal.empty()) return member + "/wal";
  return member == data + "/member" ? wal : wal + "/" + kImported;
}

void DataDir::locate(FileSystem& files, const std::string& data, const std::string& wal) {
  files_ = &files;
  member_ = member_of(files, data);
  wal_ = wal_of(files, data, wal);
}

Status DataDir::open(FileSystem& files, const std::string& data, const std::string& wal) {
  locate(files, data, wal);
  for (const std::string& directory : {data, member_}) {
    if (Status s = files.make_dir(directory.c_str()); !s.ok()) return s;
  }
  plugin::FileStat stat;
  std::vector<std::string> engines;  // an etcd that was started here by mistake leaves a file, too, and ends
  if (Status s = list(&engines); !s.ok()) return s;
  if (engines.empty() && files.stat((member_ + "/snap/db").c_str(), &stat).ok()) {
    return Status(Code::kIncompatible,
                  data + " was written by etcd; start quorate on it once, which imports it");
  }
  const std::string lock = member_ + "/lock";
  Status locked = files.lock(lock.c_str(), lock_.out());
  if (locked.code() == Code::kBusy) {
    return Status(Code::kBusy,
                  "another process is using the data directory " + data + " (it holds " + lock + ")");
  }
  if (!locked.ok()) return locked;
  made_wal_ = files.stat(wal_.c_str(), &stat).code() == Code::kNotFound;
  if (Status s = files.make_dir(wal_.c_str()); !s.ok()) return s;
  if (Status s = files.sync_dir(member_.c_str()); !s.ok()) return s;
  return files.sync_dir(data.c_str());
}

void DataDir::leave_as_found() {
  if (made_wal_) (void)files_->remove(wal_.c_str());
}

Status DataDir::list(std::vector<std::string>* names) const {
  Status status;
  for (std::string& name : list_names(*files_, member_, &status)) {
    if (is_engine_directory(name)) names->push_back(std::move(name));
  }
  return status;
}

Status DataDir::new_engine_directory(std::string_view engine, std::string* name) {
  if (Status s = verify_directories(files_); !s.ok()) return s;  // an engine may open it by its path
  std::vector<std::string> names;
  if (Status s = list(&names); !s.ok()) return s;
  unsigned long long highest = 0;
  for (const std::string& n : names)
    highest = std::max(highest, std::strtoull(n.c_str() + n.rfind('-') + 1, nullptr, 16));
  char number[24];
  std::snprintf(number, sizeof number, "-%016llx", highest + 1);
  *name = std::string(engine) + number;
  if (Status s = files_->make_dir(path(*name).c_str()); !s.ok()) return s;
  return files_->sync_dir(member_.c_str());
}

Status DataDir::find_used_engine(std::string* name) const {
  std::vector<std::string> names;
  if (Status s = list(&names); !s.ok()) return s;
  for (const std::string& n : names) {
    Status status;
    const bool used = !list_names(*files_, path(n), &status).empty();
    if (!status.ok()) return status;
    if (used) *name = n;
  }
  return {};
}

bool DataDir::is_engine(std::string_view name) { return is_engine_directory(name); }

std::string_view DataDir::engine_of(std::string_view directory) {
  const size_t dash = directory.rfind('-');
  return dash == directory.npos ? directory : directory.substr(0, dash);
}

Status DataDir::remove_others(std::string_view keep) {
  std::vector<std::string> names;
  if (Status s = list(&names); !s.ok()) return s;
  for (const std::string& name : names) {
    if (name == keep) continue;
    if (Status s = remove_tree(*files_, path(name)); !s.ok()) return s;
  }
  return files_->sync_dir(member_.c_str());
}

}  // namespace quorate::server
