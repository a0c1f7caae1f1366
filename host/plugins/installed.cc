#include "host/plugins/installed.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include "libs/command_line/columns.h"
#include "libs/loader/loader.h"
#include "libs/settings/flags_values.h"

namespace quorate::host {
namespace {

// A file's name may hold control characters.
std::string shown(const std::string& path) {
  const std::string quoted = in_quotes(path);
  return quoted.size() == path.size() + 2 ? path : quoted;
}

}  // namespace

plugin::Status list_installed_plugins(const std::vector<std::string>& folders, std::string* table) {
  std::set<std::string> paths;
  std::vector<std::string> errors;
  for (const std::string& folder : folders) {
    std::error_code error;
    for (std::filesystem::directory_iterator file(folder, error), end; file != end; file.increment(error))
      if (file->path().filename().string().starts_with("lib") && file->path().extension() == ".so")
        paths.insert(file->path());
    if (error && error != std::errc::no_such_file_or_directory)
      errors.push_back("cannot list " + shown(folder) + ": " + error.message());
  }
  std::vector<std::vector<std::string>> rows = {{"PLUGIN", "KIND", "VERSION", "FILE"}};
  for (const std::string& path : paths) {
    DescriptorInfo info;
    std::string sha256;
    if (const plugin::Status status = inspect_plugin(path, &info, &sha256); !status.ok())
      errors.push_back(status.text());
    else
      rows.push_back(
          {full_plugin_name(info.kind, info.name), kind_name(info.kind), info.version, shown(path)});
  }
  *table = join(command_line::align_columns(rows), "\n") + "\n";
  return errors.empty() ? plugin::Status() : plugin::Status(plugin::Code::kInvalid, join(errors, "; "));
}

}  // namespace quorate::host
