// etcd's YAML file, and the JSON of its log rotation: everything that needs yaml-cpp.
#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <sstream>

#include "base/numbers.h"
#include "libs/settings/config.h"
#include "libs/settings/config_file.h"

namespace quorate::host {

using plugin::Status;

namespace {

// "file:line"; yaml-cpp counts from 0, and knows no place for nodes that do not exist.
std::string place(const std::string& file, const YAML::Mark& mark) {
  return mark.is_null() ? file : file + ":" + std::to_string(mark.line + 1);
}

// etcd ignores unknown keys. Ignoring one of these could leave a port open that the operator believes is
// protected.
bool looks_like_security(const std::string& key) {
  if (key.starts_with("discovery")) return false;
  std::string words = "-" + lower_case(key);
  std::replace_if(
      words.begin(), words.end(), [](char c) { return c == '_' || c == '.'; }, '-');
  if (words.find("-author-") != std::string::npos || words.ends_with("-author")) return false;
  for (const char* word : {"tls", "-ssl", "cert", "-ca-", "cafile", "key-file", "keyfile", "-crl", "-secur",
                           "-auth", "cipher", "-allowed-", "whitelist"})
    if (words.find(word) != std::string::npos) return true;
  return false;
}

// YAML 1.1 knows more words for it than the command line.
std::string boolean(const std::string& text) {
  for (const char* yes : {"yes", "Yes", "YES", "on", "On", "ON", "y", "Y"})
    if (text == yes) return "true";
  for (const char* no : {"no", "No", "NO", "off", "Off", "OFF", "n", "N"})
    if (text == no) return "false";
  return text;
}

// Whether the node asks for anything: not null, empty or false, nor a map of such values.
bool has_value(const YAML::Node& node) {
  const auto is_set = [](const YAML::Node& value) {
    if (!value.IsScalar()) return value.size() != 0;
    return !value.Scalar().empty() && parse_bool(boolean(value.Scalar())).value_or(true);
  };
  if (!node.IsMap()) return is_set(node);
  return std::any_of(node.begin(), node.end(), [&](const auto& entry) { return is_set(entry.second); });
}

// Whether the section `ignored` sets a key that the one which replaces it does not.
bool drops_a_value(const YAML::Node& ignored, const YAML::Node& used) {
  return ignored.IsMap() && std::any_of(ignored.begin(), ignored.end(), [&](const auto& entry) {
           const std::string& key = entry.first.Scalar();
           return has_value(entry.second) && !(used.IsMap() && used[key].IsDefined() && has_value(used[key]));
         });
}

// Where etcd takes an empty text for no value, as files from templates have it. For other keys it is a value,
// and mostly a wrong one.
bool is_unset_by_empty(const FlagRow& row) {
  if (row.type == FlagType::kUrls) return true;
  // A template's empty key must not turn off a protection that is set beside the file.
  for (const char* key :
       {"client-crl-file", "peer-crl-file", "audit-log", "audit-log-rotation", "limits-file"})
    if (std::string_view(row.name) == key) return true;
  for (const char* key : {"auth-token", "initial-cluster-state", "metrics", "v2-deprecation"})
    if (std::string_view(row.name) == key) return true;
  return false;
}

class Reader {
 public:
  Reader(std::string file, FlagValues* values, std::vector<Notice>* notices)
      : file_(std::move(file)), values_(values), notices_(notices) {
    for (size_t i = 0; i < kFlags.size(); ++i) {
      std::string key = yaml_key(kFlags[i]);
      if (key.empty()) continue;
      keys_.push_back(key);
      flags_.push_back(i);
      for (size_t dot = key.find('.'); dot != std::string::npos; dot = key.find('.', dot + 1))
        maps_.insert(key.substr(0, dot));
    }
  }

  Status read(const YAML::Node& root) {
    if (root.IsNull() || !root.IsDefined()) return {};
    if (!root.IsMap()) return invalid(place(file_, root.Mark()) + ": is not a map of keys to values");
    if (Status s = read_map(root, ""); !s.ok()) return s;
    for (const Entry& entry : unknown_)
      if (Status s = report_unknown(entry); !s.ok()) return s;
    return {};
  }

 private:
  struct Entry {
    std::string key;  // dotted, as written
    std::string at;
    YAML::Node value;
    bool is_merged;
  };

  // The entries of `map` in order, with those of a merge key (<<) in its place.
  Status flatten(const YAML::Node& map, const std::string& prefix, int depth, std::vector<Entry>* out) {
    constexpr int kMaxDepth = 16;
    constexpr size_t kMaxMaps = 256, kMaxEntries = 4096;  // aliases can repeat a map, or contain themselves
    maps_read_.push_back(map);
    if (depth > kMaxDepth || maps_read_.size() > kMaxMaps || out->size() + map.size() > kMaxEntries)
      return invalid(place(file_, map.Mark()) + ": has too many keys or nested merge keys (<<)");
    for (const auto& entry : map) {
      const std::string at = place(file_, entry.first.Mark());
      if (!entry.first.IsScalar()) return invalid(at + ": a key is not a word");
      if (entry.first.Scalar() != "<<") {
        out->push_back({prefix + entry.first.Scalar(), at, entry.second, depth > 0});
        continue;
      }
      const YAML::Node& merged = entry.second;
      // Of a list of maps the first one wins.
      for (size_t i = merged.IsSequence() ? merged.size() : 1; i-- > 0;) {
        const YAML::Node source = merged.IsSequence() ? merged[i] : merged;
        if (!source.IsMap()) return invalid(at + ": <<: takes a map or a list of maps, such as *defaults");
        if (Status s = flatten(source, prefix, depth + 1, out); !s.ok()) return s;
      }
    }
    return {};
  }

  Status read_map(const YAML::Node& map, const std::string& prefix) {
    std::vector<Entry> entries;
    if (Status s = flatten(map, prefix, 0, &entries); !s.ok()) return s;
    std::map<std::string, const Entry*> last;
    for (const Entry& entry : entries) {
      // etcd sorts the keys before it reads them, so "name" wins over "Name" wherever it stands.
      const Entry*& winner = last[lower_case(entry.key)];
      if (winner == nullptr || entry.key >= winner->key) winner = &entry;
    }
    for (const Entry& entry : entries) {
      const std::string key = lower_case(entry.key);
      Status status;
      if (const Entry* winner = last[key]; winner != &entry) {
        if (!entry.is_merged && looks_like_security(key) && drops_a_value(entry.value, winner->value))
          return invalid(entry.at + ": " + entry.key + ": is repeated at " + winner->at +
                         ", so these security settings would be ignored; join the two sections");
        if (!entry.is_merged)
          notices_->push_back({Notice::Level::kWarn,
                               "key is repeated; this occurrence is ignored",
                               {{"key", entry.key}, {"at", entry.at}, {"used", winner->at}}});
      } else if (maps_.count(key) != 0) {
        status = read_section(entry.at, key, entry.value);
      } else if (std::find(keys_.begin(), keys_.end(), key) != keys_.end()) {
        status = read_value(entry.at, key, entry.value);
      } else {
        unknown_.push_back(entry);
      }
      if (!status.ok()) return status;
    }
    return {};
  }

  Status read_section(const std::string& at, const std::string& key, const YAML::Node& node) {
    if (node.IsNull()) return {};
    if (!node.IsMap()) return invalid(at + ": " + key + ": is not a map");
    return read_map(node, key + ".");
  }

  // What to write instead of an unknown key, after "; ". May be empty.
  std::string advice_for(const std::string& key) const {
    const size_t dot = key.rfind('.');
    if (dot != std::string::npos && key.substr(dot) == ".ca-file") return "; use trusted-ca-file";
    if (key == "ca-file") return "; use client-transport-security.trusted-ca-file";
    if (key == "peer-ca-file") return "; use peer-transport-security.trusted-ca-file";
    for (const RemovedFlag& removed : kRemovedFlags)
      if (key == removed.name) return "; " + as_yaml(removed.advice);
    if (const FormerFlag* former = find_former_flag(key); former != nullptr && former->gate != nullptr)
      return std::string("; use feature-gates: ") + former->gate + "=true";
    if (key.ends_with("crl-file")) return "; use client-crl-file or peer-crl-file, at the top level";
    constexpr std::string_view kExperimental = "experimental-";
    const std::string name = key.starts_with(kExperimental) ? key.substr(kExperimental.size()) : key;
    if (const size_t flag = flag_index(name); flag != kNoFlag) {
      if (kFlags[flag].type == FlagType::kIgnored) return "; remove it";
      const std::string known = yaml_key(kFlags[flag]);
      return known.empty() ? "; --" + name + " is a flag only" : "; did you mean " + known + "?";
    }
    std::vector<std::string> known = keys_;
    known.insert(known.end(), maps_.begin(), maps_.end());
    const std::string near = key.size() > 200 ? "" : nearest(name, known);
    return near.empty() ? "" : "; did you mean " + near + "?";
  }

  // "use --log-level=debug" becomes "use log-level: debug".
  static std::string as_yaml(std::string advice) {
    const size_t flag = advice.find("--");
    if (flag == std::string::npos) return advice;
    advice.erase(flag, 2);
    if (const size_t equals = advice.find('=', flag); equals != std::string::npos)
      advice.replace(equals, 1, ": ");
    return advice;
  }

  Status report_unknown(const Entry& entry) {
    // A key that only holds an anchor, whose map was read where it is used.
    for (const YAML::Node& map : maps_read_)
      if (map.is(entry.value)) return {};
    const std::string key = lower_case(entry.key);
    const std::string why = "there is no such key" + advice_for(key);
    if (looks_like_security(key) && has_value(entry.value))
      return invalid(entry.at + ": " + entry.key + ": looks like a security setting, but " + why);
    notices_->push_back({Notice::Level::kWarn,
                         "key is without effect",
                         {{"key", entry.key}, {"at", entry.at}, {"why", why}}});
    return {};
  }

  Status read_value(const std::string& at, const std::string& key, const YAML::Node& node) {
    const auto i = static_cast<size_t>(std::find(keys_.begin(), keys_.end(), key) - keys_.begin());
    if (node.IsNull()) return {};
    const FlagRow& row = kFlags[flags_[i]];
    if (node.IsScalar() && node.Scalar().empty() && is_unset_by_empty(row)) return {};
    std::string where = at + ": " + key;
    std::string text;
    if (node.IsSequence() && row.type == FlagType::kList) {
      for (const YAML::Node& item : node) {
        if (!item.IsScalar())
          return invalid(place(file_, item.Mark()) + ": " + key + ": is not a list of words");
        text += (text.empty() ? "" : ",") + item.Scalar();
      }
    } else if (node.IsScalar()) {
      text = node.Scalar();
    } else {
      return invalid(where + ": is not a " + (row.type == FlagType::kList ? "list" : "single value"));
    }
    if (is_number(row.type)) text = whole_number(text);
    if (const std::optional<int64_t> ns = parse_signed(text); ns && row.type == FlagType::kDuration) {
      text = std::to_string(*ns) + "ns";
      if (*ns > 0 && *ns < 1'000'000)
        notices_->push_back({Notice::Level::kWarn,
                             "a duration without a unit means nanoseconds; write a unit, such as 20s",
                             {{"key", key}, {"at", at}, {"used", text}}});
    }
    if (row.type == FlagType::kBool) text = boolean(text);
    return set(flags_[i], text, at, where);
  }

  // The file's line is what the operator looks for; the error of set() begins with it.
  Status set(size_t index, const std::string& text, const std::string& at, const std::string& where) {
    FlagValues trial;
    if (Status s = trial.set(index, text, FlagSource::kFile, where); !s.ok()) return s;
    return values_->set(index, text, FlagSource::kFile, at);
  }

  static bool is_number(FlagType type) {
    return type == FlagType::kUnsigned || type == FlagType::kUnsigned32 || type == FlagType::kSigned ||
           type == FlagType::kDuration;
  }
  // What makes files from templates writes a large number as 8.589934592e+09, and people as 8_589_934_592.
  static std::string whole_number(const std::string& text) {
    constexpr double kMost = 1e18;  // fits, and a double has its digits up to 2^53
    std::string digits = text;
    std::erase(digits, '_');
    if (parse_signed(digits) || parse_unsigned(digits)) return digits;
    double value = 0;
    const bool is_whole =
        parse_number(digits, &value) && std::abs(value) < kMost && value == std::trunc(value);
    return is_whole ? std::to_string(static_cast<int64_t>(value)) : text;
  }

  const std::string file_;
  FlagValues* values_;
  std::vector<Notice>* notices_;
  std::vector<std::string> keys_;
  std::vector<size_t> flags_;
  std::set<std::string> maps_;
  std::vector<YAML::Node> maps_read_;
  std::vector<Entry> unknown_;
};

// YAML::Load passes over all that follows the first document, which also ends at what cannot begin a value,
// such as a comma. There the parser finds empty documents for ever, and so does YAML::LoadAll.
class NothingFollows final : public YAML::EventHandler {
 public:
  void OnDocumentStart(const YAML::Mark& mark) override {
    ++documents_;
    if (std::exchange(start_, mark.pos) == mark.pos)
      throw YAML::ParserException(mark, "a value cannot begin with this character");
  }
  void OnScalar(const YAML::Mark& mark, const std::string&, YAML::anchor_t,
                const std::string& value) override {
    if (documents_ == 1) return;
    if (looks_like_security(value))
      throw YAML::ParserException(mark, "a security setting follows the end of the document; remove the ---");
    if (ignored.is_null()) ignored = mark;
  }
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnSequenceStart(const YAML::Mark&, const std::string&, YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&, const std::string&, YAML::anchor_t, YAML::EmitterStyle::value) override {
  }
  void OnMapEnd() override {}

  YAML::Mark ignored = YAML::Mark::null_mark();  // where a second document begins

 private:
  int documents_ = 0, start_ = -1;
};

// yaml-cpp takes a quotation that the file does not end for one that ends with it, if there is a line break
// at the end: what follows the quote would be part of the value. Without the line break it is an error.
YAML::Node load(const std::string& text, YAML::Mark* ignored) {
  std::istringstream trimmed(text.substr(0, text.find_last_not_of(" \t\r\n") + 1));
  YAML::Parser parser(trimmed);
  NothingFollows check;
  while (parser.HandleNextDocument(check)) {
  }
  *ignored = check.ignored;
  return YAML::Load(text);
}

// Two frequent mistakes that the parser reports without their cause, or not at all.
Status check_lines(const std::string& text, const std::string& file) {
  size_t number = 0;
  int64_t open_brackets = 0;  // inside [] and {}, as in JSON, tabs are allowed
  bool is_first = true;
  for (const std::string& whole : split(text.substr(text.starts_with("\xef\xbb\xbf") ? 3 : 0), '\n')) {
    ++number;
    std::string_view line = trimmed(whole);
    if (line.empty() || line[0] == '#') continue;
    line = line.substr(0, line.find(" #"));
    const auto wrong = [&](const char* what) { return invalid(file + ":" + std::to_string(number) + what); };
    const std::string_view word = line.substr(line.starts_with("export ") ? 7 : 0);
    const size_t end = word.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_");
    if ((is_first || word.starts_with("ETCD_")) && end != 0 && end != std::string_view::npos &&
        word[end] == '=')
      return wrong(
          ": these are environment variables, not YAML; load the file with systemd's EnvironmentFile= or "
          "docker's --env-file instead of --config-file");
    is_first = false;
    const bool is_entry =
        line.starts_with("- ") || line.ends_with(':') || line.find(": ") != std::string_view::npos;
    if (open_brackets <= 0 && is_entry && whole.find('\t') < whole.find_first_not_of(" \t"))
      return wrong(": is indented with a tab, which YAML does not allow; use spaces");
    for (char c : line) open_brackets += c == '[' || c == '{' ? 1 : c == ']' || c == '}' ? -1 : 0;
  }
  return {};
}

}  // namespace

Status apply_yaml(const std::string& text, const std::string& name, FlagValues* values,
                  std::vector<Notice>* notices) {
  const std::string lines = with_unix_line_ends(text);
  if (Status s = check_lines(lines, name); !s.ok()) return s;
  try {
    YAML::Mark ignored;
    const YAML::Node root = load(lines, &ignored);
    if (!ignored.is_null())
      notices->push_back({Notice::Level::kWarn,
                          "only the first YAML document is read; the rest is without effect",
                          {{"at", place(name, ignored)}}});
    return Reader(name, values, notices).read(root);
  } catch (const YAML::Exception& error) {
    return invalid(place(name, error.mark) + ": is not YAML: " + error.msg);
  } catch (const std::exception& error) {
    return invalid(name + ": is not YAML: " + error.what());
  }
}

Status apply_yaml_file(const std::string& path, FlagValues* values, std::vector<Notice>* notices) {
  std::string text;
  Status status = read_text_file(path, &text);
  return status.ok() ? apply_yaml(text, path, values, notices)
                     : Status(status.code(), "--config-file: " + std::string(status.text()));
}

Status parse_rotation(const std::string& json, LogRotation* out, std::vector<std::string>* ignored) {
  std::string complaint = in_quotes(json) + ": ";
  try {
    YAML::Mark rest;
    YAML::Node root = load(json, &rest);
    if (!root.IsMap() || !rest.is_null()) return invalid(complaint + "is not a JSON object");
    for (const auto& entry : root) {
      if (entry.second.IsNull()) continue;
      const std::string key = lower_case(entry.first.Scalar());  // as Go reads JSON
      const std::string& value = entry.second.Scalar();
      const bool is_switch = key == "localtime" || key == "compress";
      const bool is_number = key == "maxsize" || key == "maxage" || key == "maxbackups";
      const std::optional<bool> on = parse_bool(value);
      const std::optional<int64_t> given = parse_signed(value);
      if ((is_switch && !on) || (is_number && !given))
        return invalid(complaint + key + ": " + in_quotes(value) + " is not a " +
                       (is_switch ? "boolean" : "number"));
      const auto number = static_cast<uint64_t>(std::clamp<int64_t>(given.value_or(0), 0, 1 << 30));
      if (key == "maxsize")
        out->max_bytes = (number == 0 ? 100 : number) << 20;
      else if (key == "maxage")
        out->max_age_days = number;
      else if (key == "maxbackups")
        out->max_backups = number;
      else if (key == "localtime")
        out->local_time = *on;
      else if (ignored != nullptr && (key != "compress" || *on))
        ignored->push_back(key);
    }
    return {};
  } catch (const std::exception& error) {
    return invalid(complaint + "is not JSON: " + error.what());
  }
}

}  // namespace quorate::host
