#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <sys/file.h>
#include <cstring>
#include <filesystem>

#include "libs/io/base/open_file.h"
#include "tools/ctl/archive/store.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

namespace fs = std::filesystem;

constexpr char kPartPrefix[] = ".quorate-part-";

void require(bool succeeded, const char* action, const fs::path& path) {
  if (succeeded) return;
  const std::string reason = strerror(errno);
  throw Failure(kError, std::string("cannot ") + action + " " + go_quote(path.string()) + ": " + reason);
}

void require_readable(bool succeeded, const fs::path& path) {
  if (succeeded || (errno != EACCES && errno != EIO && errno != EISDIR))
    return require(succeeded, "read", path);
  const std::string reason = strerror(errno);
  throw Unreadable("cannot read " + go_quote(path.string()) + ": " + reason);
}

void sync_directory(const fs::path& path) {
  const host::OpenFile directory(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  require(directory.get() >= 0 && (fsync(directory.get()) == 0 || errno == EINVAL), "sync", path);
}

void make_directory(const fs::path& path) {
  if (mkdir(path.c_str(), 0700) == 0) return sync_directory(path.parent_path());
  require(errno == EEXIST, "create", path);
}

class FileUpload final : public Upload {
 public:
  FileUpload(const fs::path& root, const std::string& name)
      : path_(root / name),
        part_((root / kPartPrefix).string() + "XXXXXX"),
        file_(mkostemp(part_.data(), O_CLOEXEC)) {
    require(file_.get() >= 0, "create a file in", root);
    flock(file_.get(), LOCK_EX | LOCK_NB);  // see remove_leftovers()
  }
  ~FileUpload() override { unlink(part_.c_str()); }

  void append(std::string_view bytes) override {
    require(host::write_all(file_.get(), bytes), "write", path_);
  }

  bool commit() override {
    require(fsync(file_.get()) == 0, "sync", path_);
    make_directory(path_.parent_path().parent_path());
    make_directory(path_.parent_path());
    // NFS has only the second way, and some other file systems only the first.
    const bool is_new = renameat2(AT_FDCWD, part_.c_str(), AT_FDCWD, path_.c_str(), RENAME_NOREPLACE) == 0 ||
                        (errno != EEXIST && link(part_.c_str(), path_.c_str()) == 0);
    require(is_new || errno == EEXIST, "create", path_);
    sync_directory(path_.parent_path());
    return is_new;
  }

 private:
  const fs::path path_;
  std::string part_;
  const host::OpenFile file_;
};

class DirectoryStore final : public Store {
 public:
  explicit DirectoryStore(fs::path root) : root_(std::move(root)) {}

  std::string location() const override { return root_.string(); }

  std::vector<std::string> list(const std::string& after) override {
    std::vector<std::string> names;
    for (const std::string& timeline : names_in(root_)) {
      if (!timeline.starts_with("timeline-")) continue;
      for (const fs::path& folder : {fs::path(timeline) / "changes", fs::path(timeline) / "full"})
        for (const std::string& file : names_in(root_ / folder)) names.push_back(folder / file);
    }
    std::erase_if(names, [&](const std::string& name) { return name <= after; });
    return names;
  }

  bool read(const std::string& name, const Sink& sink, uint64_t limit) override {
    const host::OpenFile file(open((root_ / name).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    if (file.get() < 0 && errno == ENOENT) return false;
    require_readable(file.get() >= 0, root_ / name);
    std::string buffer(limit != 0 ? limit : 256 << 10, 0);
    while (const ssize_t size = ::read(file.get(), buffer.data(), buffer.size())) {
      require_readable(size > 0, root_ / name);
      sink({buffer.data(), static_cast<size_t>(size)});
      if (limit != 0) break;
    }
    return true;
  }

  std::unique_ptr<Upload> create(const std::string& name, uint64_t) override {
    return std::make_unique<FileUpload>(root_, name);
  }

  void remove(const std::string& name) override {
    const fs::path path = root_ / name;
    require(unlink(path.c_str()) == 0 || errno == ENOENT, "delete", path);
    if (rmdir(path.parent_path().c_str()) == 0) rmdir(path.parent_path().parent_path().c_str());
  }

  // A writer locks its file. On a file system without locks, the age decides.
  void remove_leftovers() const {
    std::error_code ignored;
    const auto long_ago = fs::file_time_type::clock::now() - std::chrono::minutes(10);
    for (const std::string& name : names_in(root_)) {
      if (!name.starts_with(kPartPrefix)) continue;
      const host::OpenFile file(open((root_ / name).c_str(), O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
      if (flock(file.get(), LOCK_EX | LOCK_NB) == 0 ||
          (errno != EWOULDBLOCK && fs::last_write_time(root_ / name, ignored) < long_ago))
        fs::remove(root_ / name, ignored);
    }
  }

 private:
  std::vector<std::string> names_in(const fs::path& directory) const {
    std::vector<std::string> names;
    std::error_code error;
    for (fs::directory_iterator entry(directory, error); !error && entry != fs::directory_iterator();
         entry.increment(error))
      names.push_back(entry->path().filename());
    errno = error.value();
    require(!error || (directory != root_ && (errno == ENOENT || errno == ENOTDIR)), "list", directory);
    return names;
  }

  const fs::path root_;
};

}  // namespace

std::unique_ptr<Store> open_directory(const std::string& path, bool create) {
  std::error_code error;
  fs::path root = fs::absolute(path, error).lexically_normal();
  if (!root.has_filename()) root = root.parent_path();
  auto store = std::make_unique<DirectoryStore>(root);
  if (create) {
    fs::create_directories(root.parent_path(), error);
    make_directory(root);
    require(access(root.c_str(), W_OK) == 0, "write to", root);
    store->remove_leftovers();
  }
  return store;
}

}  // namespace quorate::ctl::archive
