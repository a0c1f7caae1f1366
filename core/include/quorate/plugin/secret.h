// Options that are secrets. OptionTable::secret() uses both parts.
#pragma once

#include <string>

#include "quorate/plugin/host.h"

namespace quorate::plugin {

// A host service. It is not an object of its own, and lives as long as the host.
class SecretOptions {
 public:
  static constexpr const char* kId = "quorate.host.secret_options/1";
  // [thread-safe] In create(): hides the option `name`, also as the last part of a dotted key, from a printed
  // configuration. If a plugin that does not come with Quorate marks none, all of its texts are hidden.
  virtual void mark_secret(ByteView name) noexcept = 0;

 protected:
  ~SecretOptions() = default;
};

// Compiled into the plugin; it never crosses the boundary.
struct Secret {
  std::string text, path;  // at most one is set

  bool is_set() const { return !text.empty() || !path.empty(); }

  // The text, or else the file's contents without a byte order mark and final line ends. Blocks, so call it
  // in load() and reload(). Every error is `io`, and leaves *out as it is.
  Status read(Files* files, std::string* out) const {
    constexpr uint64_t kMaxBytes = 1u << 20;
    if (path.empty()) {
      *out = text;
      return {};
    }
    Ref<File> file;
    std::string bytes(kMaxBytes, '\0');
    uint64_t size = 0;
    Status status = files->open(path.c_str(), kOpenRead, file.out());
    if (status.ok()) status = file->read_at(0, bytes.data(), kMaxBytes, &size);
    if (!status.ok()) return Status(Code::kIo, std::string(status.text()));
    bytes.resize(size);
    if (bytes.starts_with("\xef\xbb\xbf")) bytes.erase(0, 3);
    bytes.erase(bytes.find_last_not_of("\r\n") + 1);
    if (bytes.empty() || size == kMaxBytes)
      return Status(Code::kIo, path + " is empty, or has 1 MiB or more");
    *out = bytes;
    return {};
  }
};

}  // namespace quorate::plugin
