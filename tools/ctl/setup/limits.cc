#include "tools/ctl/setup/limits.h"

#include <algorithm>

#include "tools/ctl/setup/files.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

namespace fs = std::filesystem;

constexpr char kLimitsBase[] = ".limits.toml.base";
constexpr char kNoLimits[] =
    "# Limits for callers, and quotas for prefixes: docs/operate/load.md. A member reloads this file.\n"
    "# Edit the one at the top of the cluster's folder. Those in the members' folders are copies.\n"
    "# [[limit]]\n# user = \"app\"\n# writes = 1000\n";

// Without what editors differ in: a byte order mark, line ends, blanks around lines, and empty lines.
std::vector<std::string> significant_lines(const std::string& text) {
  std::vector<std::string> lines;
  for (const std::string& line : split(text.substr(text.starts_with("\xEF\xBB\xBF") ? 3 : 0), '\n'))
    if (!trimmed(line).empty()) lines.emplace_back(trimmed(line));
  return lines;
}

bool has_limits(const std::string& text) {
  return std::ranges::any_of(significant_lines(text), [](const std::string& line) { return line[0] != '#'; });
}

// A link that leads nowhere is an error, and not a missing file.
std::optional<std::string> read_shared_limits(const fs::path& directory) {
  std::optional<std::string> contents;
  if (fs::exists(fs::symlink_status(directory / kLimitsFile)))
    read_file(directory / kLimitsFile, [&](const std::string& text) { return contents = text, ""; });
  return contents;
}

// The .gitignore of 0.10.0 lacks the line.
void let_git_take_limits(const fs::path& directory) {
  const std::string text = read_if_present(directory / ".gitignore");
  if (std::ranges::count(significant_lines(text), "/*") != 0 && text.find(kLimitsFile) == text.npos)
    write_files(directory,
                {{".gitignore", text + (text.ends_with('\n') ? "" : "\n") + "!/" + kLimitsFile + "\n"}});
}

// Returns the members' files if they disagree, and changes none of them then.
LimitsUpdate adopt_limits(const fs::path& directory, const std::vector<fs::path>& folders) {
  std::vector<std::string> paths, texts;
  for (const fs::path& folder : folders) {
    if (!fs::exists(folder / kLimitsFile)) continue;
    paths.push_back(folder / kLimitsFile);
    texts.push_back(read_if_present(paths.back()));
  }
  const auto agrees = [&](const std::string& text) {
    return significant_lines(text) == significant_lines(texts[0]);
  };
  if (texts.empty() && !folders.empty()) return {};  // the limits are kept on the machines
  if (!std::ranges::all_of(texts, agrees)) {
    for (const fs::path& folder : folders) fs::remove(folder / kLimitsBase);  // they are no longer copies
    return {.differing = paths};
  }
  // The playbooks deliver the shared file without updating its copies, so these may be older than the
  // members'.
  if (std::ranges::any_of(folders, [](const fs::path& folder) { return fs::exists(folder / kLimitsBase); }))
    return {.is_lost = true, .differing = {}};
  for (size_t i = 0; i < paths.size(); ++i)
    write_files(fs::path(paths[i]).parent_path(), {{kLimitsBase, texts[i]}});
  write_files(directory, {{kLimitsFile, texts.empty() ? kNoLimits : texts[0]}});
  return {.is_adopted = !texts.empty(), .differing = {}};
}

}  // namespace

LimitsUpdate update_limits(const fs::path& directory, Record& record) {
  let_git_take_limits(directory);
  std::vector<fs::path> folders;
  for (const Holder* holder : record.active())
    if (holder->is_member() && fs::exists(directory / holder->folder()))
      folders.push_back(directory / holder->folder());
  LimitsUpdate update;
  if (!read_shared_limits(directory)) update = adopt_limits(directory, folders);
  const std::optional<std::string> shared = read_shared_limits(directory);
  if (!shared) return update;

  for (const fs::path& folder : folders) {
    const bool has_copy = fs::exists(folder / kLimitsFile), has_base = fs::exists(folder / kLimitsBase);
    const std::string copy = read_if_present(folder / kLimitsFile),
                      base = read_if_present(folder / kLimitsBase);
    if (has_copy && copy != *shared && (has_base ? copy != base : has_limits(copy))) {
      update.differing.push_back(folder / kLimitsFile);
      continue;
    }
    update.has_changed = update.has_changed || copy != *shared;
    // The copy goes first, or an interruption would leave it looking edited.
    if (!has_copy || copy != *shared) write_files(folder, {{kLimitsFile, *shared}});
    if (!has_base || base != *shared) write_files(folder, {{kLimitsBase, *shared}});
  }
  return update;
}

Files first_limits(const fs::path& directory) {
  if (const std::optional<std::string> shared = read_shared_limits(directory))
    return {{kLimitsFile, *shared}, {kLimitsBase, *shared}};
  return {{kLimitsFile, kNoLimits}};
}

}  // namespace quorate::ctl::setup
