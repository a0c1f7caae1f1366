// Reading of plugin options: a table of names, each bound to a variable with its range. Compiled into the
// plugin, so it may use the plugin's own standard library; nothing of it crosses the boundary.
//
//   uint64_t cache = 16 << 20;
//   Status s = OptionTable().size("block_cache", &cache, 0, 1ull << 40).apply(options);
//
// The value is a TOML scalar as text: true, 42, lz4 or "lz4"; size.h has the syntax of a size. The first
// wrong option answers `invalid` with its name, what was wrong, and for an unknown name the nearest known
// one, or all of them when none is near.
//
// Only a plugin that declares kNeedsAbi11 is given lists. One arrives as a single Option whose key ends in
// "[]" and whose value holds the items, each followed by a NUL byte.
#pragma once

#include <algorithm>
#include <initializer_list>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/plugin/abi.h"
#include "quorate/plugin/secret.h"
#include "quorate/plugin/size.h"

namespace quorate::plugin {

// A host service: where plugins.toml lies. It is not an object of its own, and lives as long as the host.
class ConfigFolder {
 public:
  static constexpr const char* kId = "quorate.host.config_folder/1";
  // [thread-safe, no-block] An absolute path, valid as long as the host.
  virtual ByteView folder() noexcept = 0;

 protected:
  ~ConfigFolder() = default;
};

// A relative `path` as seen from the folder of plugins.toml. It stays as it is if `host` is null, or if the
// options come from no file.
inline std::string resolve_path(HostServices* host, std::string_view path) {
  auto* config = service<ConfigFolder>(host);
  if (config == nullptr || path.empty() || path.front() == '/') return std::string(path);
  const ByteView folder = config->folder();
  return std::string(folder.chars(), folder.size).append("/").append(path);
}

inline bool is_list(const Option& option) {
  return std::string_view(option.key.chars(), option.key.size).ends_with("[]") &&
         (option.value.empty() || option.value.data[option.value.size - 1] == 0);
}

// The key, without a list's "[]".
inline std::string_view name_of(const Option& option) {
  return {option.key.chars(), static_cast<size_t>(option.key.size - (is_list(option) ? 2 : 0))};
}

// A list's items. A single value counts as a list of one.
inline std::vector<std::string> items_of(const Option& option) {
  std::string_view rest(option.value.chars(), option.value.size);
  if (!is_list(option)) return {std::string(rest)};
  std::vector<std::string> items;
  for (; !rest.empty(); rest.remove_prefix(items.back().size() + 1))
    items.emplace_back(rest.substr(0, rest.find('\0')));
  return items;
}

class OptionTable {
 public:
  // Each variable keeps its value, the default, unless the option is given.
  OptionTable& boolean(const char* name, bool* into) { return add({name, kBoolean, into, 0, 1, {}}); }
  OptionTable& integer(const char* name, uint64_t* into, uint64_t least, uint64_t most) {
    return add({name, kInteger, into, least, most, {}});
  }
  OptionTable& size(const char* name, uint64_t* into, uint64_t least, uint64_t most) {
    return add({name, kSize, into, least, most, {}});
  }
  // `into` becomes the place in the list.
  OptionTable& choice(const char* name, uint64_t* into, std::initializer_list<const char*> words) {
    return add({name, kChoice, into, 0, 0, words});
  }

  // Any text without a NUL byte, exactly as given.
  OptionTable& text(const char* name, std::string* into) { return add({name, kText, into, 0, 0, {}}); }
  // Text that is not empty, passed through resolve_path().
  OptionTable& path(const char* name, std::string* into) { return add({name, kPath, into, 0, 0, {}}); }
  // Text that a printed configuration hides, if apply() is given the host. The option NAME-file names a file
  // that has it instead.
  OptionTable& secret(const char* name, Secret* into) { return add({name, kSecret, into, 0, 0, {}}); }
  // A list of texts, or a single one.
  OptionTable& list(const char* name, std::vector<std::string>* into) {
    return add({name, kList, into, 0, 0, {}});
  }
  // A table of lists with keys that the user chooses: the option NAME.KEY sets (*into)[KEY].
  OptionTable& lists(const char* name, std::map<std::string, std::vector<std::string>>* into) {
    return add({name, kLists, into, 0, 0, {}});
  }

  // `host`: what create() was given, for paths. check_options() has none.
  Status apply(View<Option> options, HostServices* host = nullptr) const {
    for (const Entry& e : entries_) {
      if (auto* secrets = e.type == kSecret ? service<SecretOptions>(host) : nullptr)
        secrets->mark_secret({e.name, std::string_view(e.name).size()});
    }
    for (const Option& option : options) {
      std::string_view key = name_of(option);
      auto same = [&](const Entry& e) {
        return key == e.name || (e.type == kSecret && key == std::string(e.name) + "-file") ||
               (e.type == kLists && key.starts_with(std::string(e.name) + "."));
      };
      auto entry = std::find_if(entries_.begin(), entries_.end(), same);
      if (entry == entries_.end()) return unknown(key);
      if (is_list(option) && entry->type != kList && entry->type != kLists)
        return Status(Code::kInvalid, "option " + std::string(key) + ": is a list; give a single value");
      const std::string_view value(option.value.chars(), option.value.size);
      Status s = entry->type < kText ? set(*entry, unquoted(value)) : set_texts(*entry, option, host);
      if (!s.ok()) return s;
    }
    return Status();
  }

  // "NAME=VALUE" for each number, boolean and choice. Texts are left out, because they may be secrets.
  std::vector<std::string> values() const {
    std::vector<std::string> list;
    for (const Entry& e : entries_) {
      if (e.type >= kText) continue;
      std::string& text = list.emplace_back(std::string(e.name) + "=");
      if (e.type == kBoolean) {
        text += *static_cast<const bool*>(e.into) ? "true" : "false";
      } else {
        const uint64_t number = *static_cast<const uint64_t*>(e.into);
        text += e.type == kChoice ? e.words.at(number) : std::to_string(number);
      }
    }
    return list;
  }

  // The edits that turn one word into the other. Swapping two neighbours is one edit.
  static size_t distance(std::string_view a, std::string_view b) {
    if (a.size() > 128) return a.size();
    std::vector<size_t> before, previous, row;
    for (size_t j = 0; j <= b.size(); ++j) row.push_back(j);
    for (size_t i = 1; i <= a.size(); ++i) {
      before = std::exchange(previous, row);
      row[0] = i;
      for (size_t j = 1; j <= b.size(); ++j) {
        row[j] =
            std::min({previous[j] + 1, row[j - 1] + 1, previous[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
        if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
          row[j] = std::min(row[j], before[j - 2] + 1);
      }
    }
    return row[b.size()];
  }

 private:
  enum Type { kBoolean, kInteger, kSize, kChoice, kText, kPath, kList, kLists, kSecret };
  struct Entry {
    const char* name;
    Type type;
    void* into;
    uint64_t least;
    uint64_t most;
    std::vector<const char*> words;
  };

  OptionTable& add(Entry entry) {
    entries_.push_back(std::move(entry));
    return *this;
  }
  static std::string_view unquoted(std::string_view v) {
    bool quoted = v.size() >= 2 && v.front() == v.back() && (v.front() == '"' || v.front() == '\'');
    return quoted ? v.substr(1, v.size() - 2) : v;
  }

  static Status set(const Entry& e, std::string_view value) {
    switch (e.type) {
      case kBoolean:
        if (value != "true" && value != "false") return wrong(e, value, "is not true or false");
        *static_cast<bool*>(e.into) = value == "true";
        return Status();
      case kChoice: {
        auto word = std::find(e.words.begin(), e.words.end(), value);
        if (word == e.words.end()) return wrong(e, value, "is not one of " + joined(e.words));
        *static_cast<uint64_t*>(e.into) = static_cast<uint64_t>(word - e.words.begin());
        return Status();
      }
      default:
        break;
    }
    uint64_t number = 0;
    if (!parse(value, e.type == kSize, &number)) {
      return wrong(e, value, e.type == kSize ? "is not a size such as 65536 or 16MiB" : "is not a number");
    }
    if (number < e.least || number > e.most) {
      return wrong(e, value, "is not between " + std::to_string(e.least) + " and " + std::to_string(e.most));
    }
    *static_cast<uint64_t*>(e.into) = number;
    return Status();
  }

  static Status set_texts(const Entry& e, const Option& option, HostServices* host) {
    const std::string name(name_of(option));
    const auto invalid = [&name](const std::string& what) {
      return Status(Code::kInvalid, "option " + name + ": " + what);
    };
    std::vector<std::string> items = items_of(option);
    if (!is_list(option) && items[0].find('\0') != std::string::npos) return invalid("has a NUL byte");
    if (e.type == kPath && items[0].empty()) return invalid("is empty; name a file");
    if (e.type == kLists) {
      const size_t skipped = std::string_view(e.name).size() + 1;
      if (name.size() <= skipped) return invalid("is a table; write " + std::string(e.name) + ".NAME = ...");
      (*static_cast<std::map<std::string, std::vector<std::string>>*>(e.into))[name.substr(skipped)] = items;
    } else if (e.type == kSecret) {
      Secret& secret = *static_cast<Secret*>(e.into);
      const bool is_file = name != e.name;
      if (is_file && items[0].empty()) return invalid("is empty; name a file");
      (is_file ? secret.path : secret.text) = resolve_path(is_file ? host : nullptr, items[0]);
      if (!secret.path.empty() && !secret.text.empty())
        return invalid(std::string("set either ") + e.name + " or " + e.name + "-file");
    } else if (e.type == kList) {
      *static_cast<std::vector<std::string>*>(e.into) = std::move(items);
    } else {
      *static_cast<std::string*>(e.into) = resolve_path(e.type == kPath ? host : nullptr, items[0]);
    }
    return Status();
  }

  static bool parse(std::string_view value, bool units, uint64_t* out) {
    if (!units && value.find_first_not_of("0123456789") != std::string_view::npos) return false;
    const std::optional<uint64_t> number = parse_size(value);
    *out = number.value_or(0);
    return number.has_value();
  }

  static std::string joined(const std::vector<const char*>& words) {
    std::string s;
    for (const char* w : words) s += (s.empty() ? "" : ", ") + std::string(w);
    return s;
  }
  static Status wrong(const Entry& e, std::string_view value, const std::string& what) {
    return Status(Code::kInvalid, "option " + std::string(e.name) + ": '" + std::string(value) + "' " + what);
  }

  Status unknown(std::string_view key) const {
    std::string message = "unknown option '" + std::string(key) + "'";
    const char* nearest = nullptr;
    size_t least = key.size() / 2 + 1;  // farther than half of the word is no likeness
    for (const Entry& e : entries_) {
      if (size_t d = distance(key, e.name); d < least) {
        least = d;
        nearest = e.name;
      }
    }
    if (nearest != nullptr)
      return Status(Code::kInvalid, message + "; did you mean '" + std::string(nearest) + "'?");
    std::vector<const char*> names;
    for (const Entry& e : entries_) names.push_back(e.name);
    return Status(Code::kInvalid,
                  message + (names.empty() ? "; there are none" : "; known: " + joined(names)));
  }

  std::vector<Entry> entries_;
};

}  // namespace quorate::plugin
