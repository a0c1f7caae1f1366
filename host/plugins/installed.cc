#include "host/plugins/installed.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>

#include "libs/loader/loader.h"
#include "libs/settings/flags_values.h"

namespace quorate::host {
namespace {

using Row = std::array<std::string, 4>;

std::string aligned(const std::vector<Row>& rows) {
  std::array<size_t, 3> widths{};
  for (const Row& row : rows)
    for (size_t i = 0; i < widths.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  std::string text;
  for (const Row& row : rows) {
    for (size_t i = 0; i < widths.size(); ++i) text.append(row[i]).append(widths[i] + 2 - row[i].size(), ' ');
    text.append(row.back()).append("\n");
  }
  return text;
}

// A file's name may hold control characters.
std::string shown(const std::string& path) {
  const std::string quoted = in_quotes(path);
  return quoted.size() == path.size() + 2 ? path : quoted;
}

}  // namespace

plugin::Status list_installed_plugins(const std::vector<std::string>& folders, std::string* table) {
  std::set<std::string> paths;
  std::string errors;
  const auto add_error = [&](const std::string& text) {
    errors.append(errors.empty() ? "" : "; ").append(text);
  };
  for (const std::string& folder : folders) {
    std::error_code error;
    for (std::filesystem::directory_iterator file(folder, error), end; file != end; file.increment(error))
      if (file->path().filename().string().starts_with("lib") && file->path().extension() == ".so")
        paths.insert(file->path());
    if (error && error != std::errc::no_such_file_or_directory)
      add_error("cannot list " + shown(folder) + ": " + error.message());
  }
  std::vector<Row> rows = {{"PLUGIN", "KIND", "VERSION", "FILE"}};
  for (const std::string& path : paths) {
    DescriptorInfo info;
    std::string sha256;
    if (const plugin::Status status = inspect_plugin(path, &info, &sha256); !status.ok())
      add_error(status.text());
    else
      rows.push_back(
          {full_plugin_name(info.kind, info.name), kind_name(info.kind), info.version, shown(path)});
  }
  *table = aligned(rows);
  return errors.empty() ? plugin::Status() : plugin::Status(plugin::Code::kInvalid, errors);
}

}  // namespace quorate::host
