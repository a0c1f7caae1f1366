#include "tools/ctl/statefulset/volume.h"

#include <fcntl.h>
#include <unistd.h>

#include <cstring>
#include <fstream>

#include "libs/settings/config_file.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::statefulset {
namespace {

namespace fs = std::filesystem;

constexpr char kIdentityFile[] = "pod-identity";

void sync(const fs::path& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  const int error = fd >= 0 && fsync(fd) == 0 ? 0 : errno;
  if (fd >= 0) close(fd);
  if (error != 0) throw Failure(kError, "cannot sync " + path.string() + ": " + strerror(error));
}

void move(const fs::path& from, const fs::path& to) {
  fs::rename(from, to);
  sync(to.parent_path());
}

}  // namespace

Volume::Volume(const fs::path& root)
    : root_(fs::absolute(root)), data_(root_ / "data"), scratch_(root_ / "data.tmp") {
  // Without this check the pod would remove its former member, and then fail to replace it.
  if (access(root_.c_str(), W_OK | X_OK) != 0)
    throw Failure(kError, "cannot write to the volume " + root_.string() + ": " + strerror(errno) +
                              "; mount it, and set fsGroup so that user " + std::to_string(geteuid()) +
                              " can write to it");
  fs::remove_all(scratch_);
}

bool Volume::has_data() const { return fs::exists(data_ / "member"); }

void Volume::discard_data() const {
  move(data_, scratch_);
  fs::remove_all(scratch_);
}

void discard_log(const fs::path& wal_dir) {
  if (!fs::is_directory(wal_dir)) return;
  for (const fs::path& path : fs::directory_iterator(wal_dir)) {
    if (path.extension() == ".wal" || path.filename() == "stamp") fs::remove(path);
  }
  sync(wal_dir);
}

void Volume::commit_scratch() const {
  fs::remove(data_ / kIdentityFile);  // of a join that never began
  move(scratch_, data_);
}

bool Volume::has_recovered() const { return fs::exists(root_ / "recovered"); }

void Volume::set_recovered(bool has_recovered) const {
  if (has_recovered ? fs::create_directory(root_ / "recovered") : fs::remove(root_ / "recovered"))
    sync(root_);
}

std::optional<Identity> Volume::identity() const {
  const std::vector<std::string> words = split(host::read_line_file(data_ / kIdentityFile).value_or(""), ' ');
  if (words.size() != 2) return std::nullopt;
  const std::optional<uint64_t> cluster = to_uint(words[0], 16), member = to_uint(words[1], 16);
  if (!cluster || !member) return std::nullopt;
  return Identity{*cluster, *member};
}

void Volume::set_identity(const Identity& identity) const {
  if (fs::create_directory(data_)) {
    fs::permissions(data_, fs::perms::owner_all);
    sync(root_);
  }
  const fs::path temporary = data_ / "pod-identity.tmp";
  if (!(std::ofstream(temporary) << hex(identity.cluster_id) << ' ' << hex(identity.member_id) << std::endl))
    throw Failure(kError, "cannot write " + temporary.string() + ": " + strerror(errno));
  sync(temporary);
  move(temporary, data_ / kIdentityFile);
}

}  // namespace quorate::ctl::statefulset
