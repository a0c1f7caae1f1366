// What a member does differently in a container (docs/start/containers.md).
#pragma once

#include <string>
#include <vector>

#include "libs/settings/flags_parse.h"

namespace quorate::host {

struct Config;

// The container and the mounts of this process, as they were at construction.
class Container {
 public:
  // `root` is prepended to every path that is read, for tests.
  explicit Container(const Environment& environment, std::string root = "");

  bool is_present() const { return is_present_; }
  // Whether files at this absolute path are lost when the container is replaced.
  bool is_in_own_layer(const std::string& path) const { return is_present_ && is_on_root_mount(path); }
  // The data directory of a member that was given none: `usual`, or that of Bitnami's image if it is on a
  // volume and `usual` has no data.
  std::string default_data_directory(const std::string& usual) const;
  // An error if both hold a member, and `usual` would vanish with the container: the next one would go back
  // to the volume's data.
  plugin::Status check_default_data_directory(const std::string& usual) const;

 private:
  bool is_on_root_mount(const std::string& path) const;

  std::string root_;
  std::vector<std::string> mount_points_;
  bool is_present_ = false;
};

// Adds notices about data that would vanish with the container, and about ports that cannot be published.
void warn_in_container(Config* config);

}  // namespace quorate::host
