#include "tools/ctl/snapshot_file.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>

#include "libs/io/base/machine.h"
#include "libs/io/base/sha256.h"
#include "tools/ctl/context.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {

PartFile::PartFile(const std::string& path) : path_(path), part_(path + ".part") {
  struct stat named {
  }, opened{};
  if (path.empty() || (stat(path.c_str(), &named) == 0 && !S_ISREG(named.st_mode)))
    throw Failure(kInterrupted, "cannot save to " + go_quote(path) + ": it is not a regular file");
  const int fd = open(part_.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
  require(fd >= 0, "create");
  file_.reset(fdopen(fd, "w"));
  require(file_ != nullptr, "open");
  // The holder of the lock may have renamed the file since we opened it.
  if ((flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) || fstat(fd, &opened) != 0 ||
      lstat(part_.c_str(), &named) != 0 || opened.st_ino != named.st_ino)
    throw Failure(kInterrupted, "another process is saving to " + go_quote(path));
  require(ftruncate(fd, 0) == 0, "truncate");
  // A leftover may be readable by others. Some file systems have no modes.
  if ((opened.st_mode & 077) != 0) fchmod(fd, 0600);
}

PartFile::~PartFile() {
  if (!renamed_) unlink(part_.c_str());
}

void PartFile::append(std::string_view bytes) {
  require(fwrite(bytes.data(), 1, bytes.size(), file_.get()) == bytes.size(), "write");
}

void PartFile::commit() {
  require(fflush(file_.get()) == 0, "write");
  require(fsync(fileno(file_.get())) == 0, "sync");
  require(rename(part_.c_str(), path_.c_str()) == 0, "rename");
  renamed_ = true;
  const File folder(fopen(std::filesystem::absolute(path_).parent_path().c_str(), "re"), fclose);
  if (folder) require(fsync(fileno(folder.get())) == 0 || errno == EINVAL, "sync the directory of");
}

void PartFile::require(bool succeeded, const char* action) const {
  if (succeeded) return;
  const std::string reason = strerror(errno);
  throw Failure(kInterrupted, std::string("cannot ") + action + " " + go_quote(part_) + ": " + reason);
}

std::string download_snapshot(client::Stream& stream, const std::function<void(std::string_view)>& append) {
  ProgressBar bar("Saving", ProgressBar::Unit::kBytes);
  const std::unique_ptr<Sha256> hash = host::new_sha256();
  std::string version, tail;  // the bytes that are not hashed yet, because they may be the digest
  uint64_t size = 0;
  for (pb::SnapshotResponse part; stream.read(part);) {
    if (version.empty()) version = part.version();
    append(part.blob());
    tail += part.blob();
    const size_t hashed = tail.size() - std::min<size_t>(tail.size(), Sha256::kBytes);
    hash->add({tail.data(), hashed});
    tail.erase(0, hashed);
    size += part.blob().size();
    bar.set(size, size + part.remaining_bytes());
  }
  check_permitted(stream.status(),
                  "the role root, or if all members run Quorate 0.11 or later, quorate:backup with read "
                  "permission on all keys",
                  kInterrupted);
  if (hash->finish() != tail)
    throw Failure(kInterrupted, "the snapshot does not match its SHA-256; nothing was saved");
  return version;
}

std::string default_spool_directory() {
  if (const char* named = getenv("TMPDIR"); named != nullptr && *named != 0) return named;
  // In a container with a read-only root, only the working directory may be a volume.
  for (const char* path : {"/var/tmp", "/tmp", "."})
    if (access(path, W_OK) == 0) return std::filesystem::absolute(path).lexically_normal();
  return "/var/tmp";
}

plugin::Ref<File> new_spool_file(const std::string& spool_directory) {
  std::string path = spool_directory + "/quorate-spool-XXXXXX";
  const int fd = mkostemp(path.data(), O_CLOEXEC);
  if (fd < 0)
    throw Failure(kError, "cannot create a file in " + go_quote(spool_directory) + ": " + strerror(errno) +
                              "; name a directory with --spool-dir");
  close(fd);
  plugin::Ref<File> file;
  const plugin::Status status =
      host::machine().files.open(path.c_str(), plugin::kOpenRead | plugin::kOpenWrite, file.out());
  unlink(path.c_str());
  require_ok(status);
  return file;
}

void require_ok(const plugin::Status& status) {
  if (!status.ok()) throw Failure(kError, status.text());
}

}  // namespace quorate::ctl
