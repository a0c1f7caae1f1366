#include "snapshot/receiver.h"

#include <cstring>

namespace quorate::snapshot {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

constexpr char kFileName[] = "/snapshot";
constexpr char kMagic[8] = {'q', 'u', 'o', 'r', 'S', 'N', 'P', '\1'};

Status damaged(const std::string& path, uint64_t offset, const std::string& what) {
  return Status(Code::kCorruption, path + " at offset " + std::to_string(offset) + ": " + what);
}

// Exactly so many bytes; false: the file ends before.
Status read_exactly(File* file, uint64_t offset, void* into, uint64_t size, bool* whole) {
  uint64_t got = 0;
  Status status = file->read_at(offset, into, size, &got);
  *whole = status.ok() && got == size;
  return status;
}

Status load_file(File* file, const std::string& path, plugin::Store* store) {
  char magic[sizeof kMagic];
  bool whole = false;
  if (Status s = read_exactly(file, 0, magic, sizeof magic, &whole); !s.ok()) return s;
  if (!whole || std::memcmp(magic, kMagic, sizeof magic) != 0)
    return damaged(path, 0, "not a snapshot of this version");
  Loader loader(store);
  std::vector<uint8_t> chunk;
  for (uint64_t offset = sizeof kMagic; !loader.complete();) {
    uint32_t size = 0;
    if (Status s = read_exactly(file, offset, &size, sizeof size, &whole); !s.ok()) return s;
    if (!whole || size > kMaxChunkBytes) return damaged(path, offset, "the snapshot is truncated");
    chunk.resize(size);
    if (Status s = read_exactly(file, offset + sizeof size, chunk.data(), size, &whole); !s.ok()) return s;
    if (!whole) return damaged(path, offset, "the snapshot is truncated");
    if (Status s = loader.add({chunk.data(), size}); !s.ok())
      return s.code() == Code::kCorruption ? damaged(path, offset, s.text()) : s;
    offset += sizeof size + size;
  }
  return {};
}

}  // namespace

class Receiver::NoEvents final : public plugin::StorageEvents {
 public:
  void on_durable(plugin::Mark) noexcept override {}
  void on_background_error(const Status&) noexcept override {}  // the next write or sync answers it
  void on_pressure(uint32_t) noexcept override {}
};

Receiver::~Receiver() {
  if (store_) (void)store_->close();
}

Status Receiver::open(const Target& target, std::unique_ptr<Receiver>* out) {
  std::unique_ptr<Receiver> receiver(new Receiver);
  receiver->files_ = target.files;
  receiver->directory_ = target.directory;
  Status status = target.is_volatile ? receiver->open_file(target) : receiver->open_engine(target);
  if (!status.ok()) return status;
  receiver->loader_ =
      std::make_unique<Loader>(receiver->store_.get(), target.index_records && !target.is_volatile);
  *out = std::move(receiver);
  return {};
}

Status Receiver::open_engine(const Target& target) {
  std::vector<plugin::Option> options;
  for (const auto& [name, value] : target.engine_options)
    options.push_back({as_bytes(name), as_bytes(value)});
  plugin::OpenInfo info;
  info.directory = directory_.c_str();
  info.keyspaces = mvcc::kKeyspaces;
  info.options = {options.data(), options.size()};
  events_ = std::make_unique<NoEvents>();
  const Status status = target.engine->open(info, events_.get(), store_.out());
  return status.ok() && !store_ ? Status(plugin::Code::kInternal, "the engine's open() returned no store")
                                : status;
}

Status Receiver::open_file(const Target& target) {
  const std::string path = directory_ + kFileName;
  if (Status s = target.files->open(path.c_str(), plugin::kOpenWrite | plugin::kOpenCreate, file_.out());
      !s.ok())
    return s;
  return file_->append({kMagic, sizeof kMagic});
}

Status Receiver::add(ByteView chunk) {
  Status status = loader_->add(chunk);
  if (!status.ok() || !file_) return status;
  const auto size = static_cast<uint32_t>(chunk.size);
  status = file_->append({reinterpret_cast<const uint8_t*>(&size), sizeof size});
  return status.ok() ? file_->append(chunk) : status;
}

Status Receiver::close() {
  if (file_) {
    Status status = file_->sync();
    file_.reset();
    return status.ok() ? files_->sync_dir(directory_.c_str()) : status;
  }
  plugin::Ref<plugin::Store> store = std::exchange(store_, {});
  return store->close();
}

std::function<Status(plugin::Store*)> load_kept(FileSystem* files, const std::string& directory,
                                                bool required) {
  return [files, path = directory + kFileName, required](plugin::Store* store) {
    plugin::Ref<File> file;
    Status status = files->open(path.c_str(), plugin::kOpenRead, file.out());
    if (status.code() == Code::kNotFound && !required) return Status();
    if (status.code() == Code::kNotFound)
      return Status(Code::kCorruption, path +
                                           " is missing, and the log starts after it: restore it from a "
                                           "copy, or, if the other members are healthy, remove this member "
                                           "from its cluster and add it again");
    return status.ok() ? load_file(file.get(), path, store) : status;
  };
}

}  // namespace quorate::snapshot
