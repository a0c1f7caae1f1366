#include "tools/ctl/members/journal.h"

#include <cstdlib>
#include <fstream>

#include "quorate/plugin/crc32c.h"
#include "tools/ctl/private_files.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::members {
namespace {

std::filesystem::path journal_path(uint64_t cluster_id, const std::string& name) {
  const auto variable = [](const char* key) {
    const char* value = getenv(key);
    return std::filesystem::path(value != nullptr ? value : "");
  };
  std::filesystem::path folder = variable("XDG_STATE_HOME");
  if (folder.empty()) folder = variable("HOME") / ".local/state";
  const uint32_t hash = plugin::crc32c(reinterpret_cast<const uint8_t*>(name.data()), name.size());
  return folder / "quoratectl" / ("replace-" + hex(cluster_id) + "-" + hex(hash));
}

}  // namespace

Journal::Journal(uint64_t cluster_id, const std::string& name) : path_(journal_path(cluster_id, name)) {}

std::optional<Replacement> Journal::read() const {
  std::ifstream file(path_);
  Replacement found;
  file >> std::hex >> found.old_id >> std::ws;
  for (std::string url; std::getline(file, url);) found.peer_urls.push_back(url);
  return found.peer_urls.empty() ? std::nullopt : std::optional(found);
}

void Journal::write(const Replacement& replacement) const {
  const std::string advice = "set XDG_STATE_HOME to a directory in which the command can record its progress";
  make_private_directory(path_.parent_path(), advice);
  write_private_file(path_, hex(replacement.old_id) + "\n" + join(replacement.peer_urls, "\n") + "\n",
                     advice);
}

void Journal::remove() const {
  std::error_code ignored;
  std::filesystem::remove(path_, ignored);
}

}  // namespace quorate::ctl::members
