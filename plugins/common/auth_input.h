// What several auth plugins read.
#pragma once

#include <string>
#include <string_view>

#include "quorate/plugin/base64.h"
#include "quorate/plugin/host.h"

namespace quorate::common {

// Reads a whole file. Errors name it. Blocks.
inline plugin::Status read_file(plugin::Files& files, const std::string& path, uint64_t max_mib,
                                std::string* out) {
  plugin::Ref<plugin::File> file;
  plugin::FileStat stat;
  out->clear();
  plugin::Status status = files.stat(path.c_str(), &stat);
  if (!status.ok() || (stat.size == 0 && stat.is_directory == 0)) return status;  // opening a FIFO would hang
  uint64_t size = 0;
  status = files.open(path.c_str(), plugin::kOpenRead, file.out());
  if (status.ok()) status = file->size(&size);
  if (!status.ok()) return status;
  if (size > max_mib << 20)
    return {plugin::Code::kInvalid, path + " is larger than " + std::to_string(max_mib) + " MiB"};
  out->resize(size);
  status = file->read_at(0, out->data(), size, &size);
  out->resize(status.ok() ? size : 0);
  return status;
}

// Empty unless `text` is the one encoding of its bytes, so that a token has no second spelling.
inline std::string from_base64url(std::string_view text) {
  std::string bytes(plugin::max_decoded_size(text), '\0'), canonical;
  bytes.resize(plugin::decode_base64(text, bytes.data()).value_or(0));
  plugin::append_base64(bytes, &canonical, plugin::Base64::kUrl);
  return canonical == text ? bytes : std::string();
}

}  // namespace quorate::common
