#include "tools/ctl/private_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "libs/io/base/open_file.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

int rename_to_free_name(const char* from, const char* to) {
  if (renameat2(AT_FDCWD, from, AT_FDCWD, to, RENAME_NOREPLACE) == 0) return 0;
  // Some file systems, such as NFS, lack that flag.
  struct stat existing {};
  if (lstat(to, &existing) != 0) return rename(from, to);
  errno = EEXIST;
  return -1;
}

void write_and_rename(const std::filesystem::path& path, const std::string& text, const std::string& advice,
                      int (*move)(const char*, const char*)) {
  const std::string partial = path.parent_path() / ("." + path.filename().string() + ".part");
  unlink(partial.c_str());
  const host::OpenFile folder(open(path.parent_path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  const host::OpenFile file(open(partial.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (file.get() >= 0 && host::write_all(file.get(), text) && fsync(file.get()) == 0 &&
      move(partial.c_str(), path.c_str()) == 0 && (fsync(folder.get()) == 0 || errno == EINVAL))
    return;
  const std::string cause = strerror(errno);
  unlink(partial.c_str());
  throw Failure(kError, "cannot write " + go_quote(path.string()) + ": " + cause + "; " + advice);
}

}  // namespace

std::string random_text(size_t words) {
  std::string text;
  for (uint64_t word = 0; words-- > 0; text += hex(word, 16)) {
    if (getentropy(&word, sizeof word) != 0) throw Failure(kError, "the system has no random numbers");
  }
  return text;
}

void make_private_directory(const std::filesystem::path& path, const std::string& advice) {
  std::filesystem::path part;
  for (const std::filesystem::path& name : path) {
    part /= name;
    if (access(part.c_str(), F_OK) == 0 || mkdir(part.c_str(), 0700) == 0 || errno == EEXIST) continue;
    const std::string cause = strerror(errno);
    throw Failure(kError, join({"cannot create ", go_quote(part.string()), ": ", cause, "; ", advice}, ""));
  }
}

void write_private_file(const std::filesystem::path& path, const std::string& text,
                        const std::string& advice) {
  write_and_rename(path, text, advice, rename);
}

void create_private_file(const std::filesystem::path& path, const std::string& text,
                         const std::string& advice) {
  write_and_rename(path, text, advice, rename_to_free_name);
}

}  // namespace quorate::ctl
