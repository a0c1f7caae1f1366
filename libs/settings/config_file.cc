#include "libs/settings/config_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <string_view>

#include "libs/loader/loader_file.h"

namespace quorate::host {

using plugin::Code;
using plugin::Status;

namespace {

Status read_all(const std::string& path, int fd, std::string* out) {
  constexpr size_t kMost = 1u << 20;
  out->clear();
  char buffer[16384];
  while (true) {
    ssize_t n = ::read(fd, buffer, sizeof buffer);
    if (n == 0) return {};
    if (n < 0 && errno == EINTR) continue;
    if (n < 0) return Status(Code::kIo, path + ": " + std::strerror(errno));
    out->append(buffer, static_cast<size_t>(n));
    if (out->size() > kMost) return Status(Code::kInvalid, path + ": is larger than 1 MiB");
  }
}

}  // namespace

std::optional<std::string> read_line_file(const std::string& path) {
  std::ifstream file(path);
  std::string text(64 << 10, 0);
  text.resize(file.read(text.data(), std::ssize(text)).gcount());
  if (!file.eof()) return std::nullopt;
  text.erase(text.find_last_not_of("\r\n") + 1);
  return text.substr(text.starts_with("\xef\xbb\xbf") ? 3 : 0);
}

std::string with_unix_line_ends(const std::string& text) {
  if (text.find('\0') != std::string::npos) return text;
  std::string out;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '\r' && text[i + 1] == '\n') continue;
    out += text[i] == '\r' ? '\n' : text[i];
  }
  return out;
}

Status read_text_file(const std::string& path, std::string* out) {
  int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY);
  if (fd < 0)
    return Status(errno == ENOENT ? Code::kNotFound : Code::kIo, path + ": " + std::strerror(errno));
  OpenFile file(fd);
  return read_all(path, fd, out);
}

Status read_trusted_file(const std::string& path, bool is_named, std::string* out, std::string* shared) {
  struct stat entry;  // of a link itself: one that leads nowhere is a file that is missed
  const int error = lstat(path.c_str(), &entry) == 0 ? 0 : errno;
  if (error == ENOENT || error == ENOTDIR) return Status(Code::kNotFound, path + ": " + std::strerror(error));
  if (error == EACCES)  // so it is unknown whether there is such a file
    return Status(Code::kIo, path.substr(0, path.rfind('/')) + ": " + std::strerror(error));
  OpenFile file;
  if (Status s = open_configuration(path, is_named, &file, shared); !s.ok()) {
    constexpr std::string_view kWord = "plugin ";  // a refusal begins with it, and this is none
    std::string text = s.text();
    if (text.find(" belongs to user ") != std::string::npos)
      text += ". In a container, mount it read-only and name it with --plugins or QUORATE_PLUGINS";
    // It is there, so nobody may go on as if it were not.
    const Code code = s.code() == Code::kNotFound ? Code::kIo : s.code();
    return Status(code, text.rfind(kWord, 0) == 0 ? text.substr(kWord.size()) : text);
  }
  return read_all(path, file.get(), out);
}

}  // namespace quorate::host
