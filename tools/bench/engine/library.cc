#include "engine/library.h"

#include "libs/loader/loader.h"

namespace quorate::bench {

std::optional<std::string> name_in_library(const std::string& path) {
  host::DescriptorInfo info;
  std::string sha256;
  return host::inspect_plugin(path, &info, &sha256).ok() ? std::optional(info.name) : std::nullopt;
}

}  // namespace quorate::bench
