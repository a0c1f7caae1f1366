#include "support/process_server/etcdctl.h"

#include <cctype>
#include <utility>

#include "support/process.h"

namespace quorate::test {

static std::string& etcdctl_path() {
  static std::string path = find_program(env_or("QUORATE_ETCDCTL", "etcdctl"));
  return path;
}

const std::string& etcdctl() { return etcdctl_path(); }

std::string replace_etcdctl(std::string path) {
  (void)etcdctl_is_34();  // which stays a fact about the real one
  return std::exchange(etcdctl_path(), std::move(path));
}

bool etcdctl_is_34() {
  static const bool is =
      run({{etcdctl(), "version"}, {"ETCDCTL_API=3"}, {}}).out.find("version: 3.4.") != std::string::npos;
  return is;
}

std::vector<std::string> shell_words(std::string_view line) {
  std::vector<std::string> words;
  std::string word;
  char quote = 0;
  bool in_word = false;
  for (char c : line) {
    if (quote != 0) {
      if (c == quote)
        quote = 0;
      else
        word.push_back(c);
    } else if (c == '\'' || c == '"') {
      quote = c;
      in_word = true;
    } else if (c == ' ') {
      if (in_word) words.push_back(std::exchange(word, {}));
      in_word = false;
    } else {
      word.push_back(c);
      in_word = true;
    }
  }
  if (in_word) words.push_back(word);
  return words;
}

// ---- What varies

namespace {

bool is_value_char(char c) {
  return isalnum(static_cast<unsigned char>(c)) != 0 || c == '.' || static_cast<signed char>(c) < 0;
}

// What varies: how long something took, sizes on disk, and raft's numbers.
void mask_after(std::string* text, std::string_view key) {
  for (size_t at = text->find(key); at != text->npos; at = text->find(key, at)) {
    at += key.size();
    size_t end = at;
    while (end < text->size() && is_value_char((*text)[end])) ++end;
    if (end > at) text->replace(at, end - at, "#");
  }
}

}  // namespace

void mask_ctl_fields(std::string* text) {
  for (std::string_view name :
       {"raft_term", "raftTerm", "raftIndex", "raftAppliedIndex", "dbSize", "dbSizeInUse"})
    mask_after(text, "\"" + std::string(name) + "\":");
  for (std::string_view name : {"RaftTerm", "RaftIndex", "RaftAppliedIndex", "DBSize", "DBSizeInUse"})
    mask_after(text, "\"" + std::string(name) + "\" : ");
  for (std::string_view key : {"took = ", "took\":\"", "\"Took\" : ", "remaining(", "\"ttl\":", "\"TTL\" : "})
    mask_after(text, key);
  // The keys of sessions.ctl end in the id of a lease that etcdctl took out by itself.
  for (std::string_view key : {"mutex/", "chair/"}) mask_after(text, key);
}

namespace {

bool is_size(std::string_view cell) {
  return cell.ends_with(" kB") || cell.ends_with(" MB") || cell.ends_with(" GB") || cell.ends_with(" B");
}

std::string mask_cell(const std::string& cell) {
  const size_t from = cell.find_first_not_of(' ');
  if (from == cell.npos) return "";
  std::string inner = cell.substr(from, cell.find_last_not_of(' ') - from + 1);
  const bool number = inner.find_first_not_of("0123456789") == inner.npos;
  const bool duration = inner.ends_with("ms") || inner.ends_with("µs");
  return number || duration || is_size(inner) ? "#" : inner;
}

// Rows of a table, and of the simple form of `endpoint status`: cells without padding, numbers and sizes
// masked.
std::string mask_cells(const std::string& line, const std::string& separator) {
  std::string out;
  size_t at = 0;
  while (true) {
    const size_t end = line.find(separator, at);
    out += mask_cell(line.substr(at, end - at));
    if (end == line.npos) return out;
    out += separator;
    at = end + separator.size();
  }
}

}  // namespace

std::string mask_ctl_line(std::string line, bool status) {
  if (line.starts_with("+-")) {
    while (line.find("--") != line.npos) replace_all(&line, "--", "-");
    return line;
  }
  if (line.starts_with("|")) return mask_cells(line, "|");
  if (status &&
      (line.starts_with("ENDPOINT") || line.starts_with("CLIENT-URL") || line.starts_with("http://")))
    return mask_cells(line, ", ");
  mask_ctl_fields(&line);
  return line;
}

}  // namespace quorate::test
