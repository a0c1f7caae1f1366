#include "libs/settings/container.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "libs/settings/config.h"

namespace quorate::host {
namespace {

constexpr char kBitnamiData[] = "/bitnami/etcd/data";

// The kernel writes a space in a mount point as \040, and a few other characters likewise.
std::string unescape_mount_point(const std::string& text) {
  std::string path;
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] == '\\' && i + 3 < text.size()) {
      path += static_cast<char>((text[i + 1] - '0') * 64 + (text[i + 2] - '0') * 8 + (text[i + 3] - '0'));
      i += 3;
    } else {
      path += text[i];
    }
  }
  return path;
}

}  // namespace

Container::Container(const Environment& environment, std::string root) : root_(std::move(root)) {
  std::ifstream table(root_ + "/proc/self/mountinfo");
  for (std::string line; std::getline(table, line);) {
    std::string field;
    std::istringstream(line) >> field >> field >> field >> field >> field;
    mount_points_.push_back(unescape_mount_point(field));
  }
  std::error_code error;
  is_present_ = std::filesystem::exists(root_ + "/.dockerenv", error) ||
                std::filesystem::exists(root_ + "/run/.containerenv", error) ||
                std::ranges::any_of(environment, [](const auto& variable) {
                  return variable.first == "KUBERNETES_SERVICE_HOST";
                });
}

bool Container::is_on_root_mount(const std::string& path) const {
  std::error_code error;
  const std::string canonical = std::filesystem::weakly_canonical(root_ + path, error);
  const std::string resolved = (error ? root_ + path : canonical) + "/";
  return std::ranges::none_of(mount_points_, [&](const std::string& point) {
    return point != "/" && resolved.starts_with(root_ + point + "/");
  });
}

std::string Container::default_data_directory(const std::string& usual) const {
  std::error_code error;
  // A directory that cannot be read may have data.
  const bool has_data =
      !std::filesystem::is_empty(root_ + usual, error) && error != std::errc::no_such_file_or_directory;
  return has_data || is_on_root_mount(kBitnamiData) ? usual : kBitnamiData;
}

plugin::Status Container::check_default_data_directory(const std::string& usual) const {
  const auto has_member = [this](const std::string& path) {
    std::error_code ignored;
    return std::filesystem::exists(root_ + path + "/member", ignored);
  };
  if (!is_in_own_layer(usual + "/member") || is_on_root_mount(kBitnamiData) || !has_member(usual) ||
      !has_member(kBitnamiData))
    return {};
  return {plugin::Code::kInvalid, "both " + usual + " and the volume's " + kBitnamiData +
                                      " hold a member, and the first is lost when the "
                                      "container is removed. To keep the first, move the volume's folder "
                                      "`member` aside, and copy the first one "
                                      "there (docker cp). Then recreate the container"};
}

void warn_in_container(Config* config) {
  if (!config->container || !config->container->is_present()) return;
  for (const std::string& directory : {config->node.data_directory, config->node.wal_directory}) {
    if (directory.empty() || !config->container->is_in_own_layer(directory + "/member")) continue;
    config->notices.push_back(
        {Notice::Level::kWarn,
         "the data is not on a volume, and is lost when the container is removed; mount "
         "a volume there, or set ETCD_DATA_DIR to one",
         {{"directory", directory}}});
  }
  if (config->values.get("listen-client-urls").given()) return;
  config->notices.push_back(
      {Notice::Level::kWarn,
       "listening for clients on localhost only, which a published port does not reach; set "
       "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379, and ETCD_ADVERTISE_CLIENT_URLS to the URL that clients "
       "use",
       {}});
}

}  // namespace quorate::host
