#include "flags_document.h"

#include <algorithm>

#include "libs/settings/flags.h"

namespace quorate::host {
namespace {

std::string in_backticks(const std::string& text) { return text.empty() ? "" : "`" + text + "`"; }

// Appends a word, and breaks the line where it would grow too long.
void append_wrapped(const std::string& word, std::string* text) {
  constexpr size_t kWidth = 116;
  const size_t column = text->size() - text->rfind('\n');
  text->append(column + word.size() > kWidth ? "\n  " : " ").append(word);
}

// A table for each section of the help.
std::string working_flags() {
  std::string text;
  std::string_view section;
  for (const FlagRow& row : kFlags) {
    if (row.verdict != Verdict::kHonoured) continue;
    if (section != row.section) {
      section = row.section;
      text.append("\n## ").append(section == "Quorate" ? "Quorate's own flags" : section);
      text.append("\n\n| Flag and variable | Meaning |\n|---|---|\n");
    }
    text.append("| `--").append(row.name).append("`");
    if (row.name != std::string_view("version")) text.append("<br>").append(in_backticks(env_name(row)));
    text.append(" | ").append(row.help);
    if (*row.default_text != 0) text.append(" Default: ").append(in_backticks(row.default_text)).append(".");
    text.append(" |\n");
  }
  return text;
}

// A row for each reason.
std::string flags_without_effect() {
  std::vector<std::pair<std::string_view, std::string>> reasons;
  for (const FlagRow& row : kFlags) {
    if (row.verdict != Verdict::kNoEffect || row.type == FlagType::kIgnored) continue;
    const std::string flag = in_backticks("--" + std::string(row.name));
    const auto known = std::ranges::find_if(reasons, [&](const auto& one) { return one.first == row.why; });
    if (known == reasons.end())
      reasons.emplace_back(row.why, flag);
    else
      known->second += ", " + flag;
  }
  std::string text =
      "\nThese are accepted with a warning.\n\n| Flags | Why they have no effect |\n|---|---|\n";
  for (const auto& [why, flags] : reasons)
    text.append("| ").append(flags).append(" | ").append(why).append(" |\n");
  return text;
}

std::string list_flags(std::string_view introduction, bool (*is_listed)(const FlagRow&)) {
  std::string text = "\n- " + std::string(introduction);
  for (const FlagRow& row : kFlags)
    if (is_listed(row)) append_wrapped(in_backticks("--" + std::string(row.name)) + ",", &text);
  text.back() = '.';
  return text;
}

std::string yaml_keys() {
  std::string text = "\n## YAML keys\n\n- These are nested, with a dot for each level:";
  for (const FlagRow& row : kFlags)
    if (row.verdict == Verdict::kHonoured && row.yaml != nullptr && *row.yaml != 0)
      append_wrapped(in_backticks(row.yaml) + ",", &text);
  text.back() = '.';
  return text + list_flags("These flags have no key:", [](const FlagRow& row) {
           return row.verdict == Verdict::kHonoured && yaml_key(row).empty();
         });
}

std::string former_flags() {
  std::string text =
      "\n## Flags of etcd 3.5\n\nThese work on the command line, with a warning, but not as variables or "
      "YAML "
      "keys. If the new name is set too, it wins.\n\n- `--experimental-NAME` means `--NAME`, for";
  for (const FormerFlag& flag : kFormerFlags)
    if (flag.gate == nullptr) append_wrapped(in_backticks(flag.name) + ",", &text);
  text.back() = '.';
  for (const FormerFlag& flag : kFormerFlags)
    if (flag.gate != nullptr)
      text += "\n- `--experimental-" + std::string(flag.name) + "` sets the feature gate " +
              in_backticks(flag.gate) + ".";
  return text + "\n";
}

constexpr char kIntroduction[] = R"(# Flags

Quorate takes the flags, environment variables and YAML file of etcd 3.7.1. This page lists every flag, and is
generated from `libs/settings/flags_table.cc`. Under systemd, set the variables in `/etc/default/quorate`, as
[Changing a setting](../operate/operations.md#changing-a-setting) shows.

- **Command line:** `--flag=value` or `--flag value`; a boolean takes its value only after `=`. Durations look
  like `300ms` or `1h30m`. Lists are separated by commas.
- **Sizes** are bytes, or a number and a unit, such as `8GiB` or `1.5 MB`. `kB`, `MB`, `GB` and `TB` are powers of 1000,
  and `KiB`, `MiB`, `GiB` and `TiB` of 1024. The limits file and the options of the bundled plugins take the same.
- **Environment:** `--data-dir` is `ETCD_DATA_DIR`, and so on. Quorate's own flags use the prefix
  `QUORATE_`. Setting both a flag and its variable is an error. `ETCD_ROOT_PASSWORD` and
  `ETCD_ROOT_PASSWORD_FILE` have no flag; see [the root password](../start/containers.md#the-root-password).
- **YAML** (`--config-file`): most keys are the flag's name, in any case. Merge keys (`<<`) work. A duration is
  a text such as `5s`, or a number of nanoseconds. If a key is repeated, the last one wins, with a warning,
  unless that would drop a security setting. An unknown key is a warning; it stops the start only if it looks
  like a security setting and has a value.
)";

}  // namespace

std::string flags_document() {
  std::string text = kIntroduction + working_flags() + yaml_keys() + "\n\n## Unsupported flags of etcd\n";
  text += flags_without_effect();
  text += list_flags("These accept only their default:",
                     [](const FlagRow& row) { return row.verdict == Verdict::kRefused; });
  text +=
      "\n- A flag that etcd 3.7.1 has removed is refused, and the error names its replacement.\n"
      "  The exceptions are `--proxy=off`, the `--proxy-*` timeouts, and those below.\n";
  return text + former_flags();
}

}  // namespace quorate::host
