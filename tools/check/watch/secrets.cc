#include "tools/check/watch/secrets.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <set>
#include <sstream>
#include <unordered_map>

#include "tools/check/watch/decodings.h"

namespace quorate::check {
namespace {

constexpr size_t kMinBytes = 9;
constexpr char kLogLine[] = "a line of the plugin's log";

class Secrets {
 public:
  void add(std::string_view secret, const char* what) {
    const std::lock_guard lock(mutex_);
    const std::string_view stored = names_.emplace(secret, what).first->first;
    sizes_by_start_[stored.substr(0, kMinBytes)].insert(stored.size());
    count = names_.size();
  }

  bool has_one_that_starts_with(std::string_view text) {
    const std::lock_guard lock(mutex_);
    const auto next = names_.lower_bound(text);
    return next != names_.end() && next->first.starts_with(text);
  }

  // The name of a secret within `text`, or null.
  const char* find_in(std::string_view text) {
    const std::lock_guard lock(mutex_);
    for (; text.size() >= kMinBytes; text.remove_prefix(1)) {
      const auto sizes = sizes_by_start_.find(text.substr(0, kMinBytes));
      if (sizes == sizes_by_start_.end()) continue;
      for (const size_t size : sizes->second)
        if (const auto found = names_.find(text.substr(0, size)); found != names_.end()) return found->second;
    }
    return nullptr;
  }

  std::atomic<size_t> count{0};
  std::atomic<bool> is_flooded{false};

 private:
  std::mutex mutex_;
  std::map<std::string, const char*, std::less<>> names_;
  std::unordered_map<std::string_view, std::set<size_t>> sizes_by_start_;
};

Secrets& secrets() {
  static auto* const only = new Secrets;  // never destroyed: a plugin's threads may outlive a check
  return *only;
}

// A ring of fixed size, so that it does not look like a leak.
struct RecentLines {
  std::mutex mutex;
  size_t count = 0;
  char lines[16][4096] = {};
} recent;

std::string as_counter_name(std::string_view text) {
  std::string name;
  for (const unsigned char c : text) name += std::isalnum(c) != 0 ? static_cast<char>(std::tolower(c)) : '_';
  return name;
}

// As Secret::read() gives it. Empty unless `path` names a small regular file.
std::string contents_of(const std::string& path) {
  std::error_code error;
  if (std::filesystem::file_size(path, error) > (1u << 20) || error) return "";
  std::ostringstream stream;
  stream << std::ifstream(path, std::ios::binary).rdbuf();
  std::string text = stream.str();
  if (text.starts_with("\xef\xbb\xbf")) text.erase(0, 3);
  return text.erase(text.find_last_not_of("\r\n") + 1);
}

}  // namespace

bool is_recognizable(std::string_view secret) {
  return secret.size() >= 12 ||
         (secret.size() >= kMinBytes && secret.find("password") == std::string_view::npos);
}

void add_secret(std::string_view secret, const char* what) {
  // The checks also try the start of a valid token, which may be its public id.
  if (secrets().is_flooded || !is_recognizable(secret) || secrets().has_one_that_starts_with(secret)) return;
  secrets().add(secret, what);
  if (secret.size() >= 16 && secret.size() <= 64) secrets().add(as_counter_name(secret), what);
  // The rest of a JWT can be guessed.
  const std::string_view signature = secret.substr(secret.rfind('.') + 1);
  if (secret.starts_with("eyJ") && std::ranges::count(secret, '.') == 2 && signature.size() >= 32)
    secrets().add(signature, what);
}

void add_random_secret(std::string_view secret, const char* what) {
  const size_t size = secret.size() * 3 / 4;
  for (size_t at = 0; at + size <= secret.size(); ++at) add_secret(secret.substr(at, size), what);
  add_secret(secret, what);
}

void add_secret_option(const Options& options, std::string_view name) {
  const std::string suffix = "." + std::string(name);
  for (const auto& [key, value] : options) {
    const std::string dotted = "." + key;
    if (!dotted.ends_with(suffix) && !dotted.ends_with(suffix + "-file")) continue;
    // A path is no secret, and an error must be able to name it.
    std::error_code error;
    const bool is_path = key.ends_with("-file") || std::filesystem::exists(value, error);
    const std::string secret = is_path ? contents_of(value) : value;
    if (!is_recognizable(secret))
      note_unchecked("leaks of the option " + quote(key) + ": give 12 bytes or more");
    add_secret(secret, "the value of a secret option");
  }
}

void add_private_keys(const Options& options) {
  constexpr std::string_view kHeader = "PRIVATE KEY-----";
  for (const auto& [key, path] : options) {
    const std::string text = contents_of(path);
    const size_t header = text.find(kHeader);
    if (header == std::string::npos) continue;
    // Only the first line, since later ones may hold just the public key.
    std::string line;
    std::istringstream(text.substr(header + kHeader.size())) >> line;
    if (line.size() >= 64) add_secret(line, "a private key");
  }
}

void prepare_secrets_for_flood() { secrets().is_flooded = true; }

void require_no_secret(std::string_view text, const char* where) {
  if (text.size() < kMinBytes || secrets().count == 0) return;
  // Most texts repeat. Each is searched again only when there are new secrets.
  static std::atomic<size_t> harmless[256];
  const size_t hash = std::hash<std::string_view>()(text) + secrets().count;
  std::atomic<size_t>& slot = harmless[hash % std::size(harmless)];
  if (slot == hash) return;
  static std::atomic<uint64_t> texts{0};
  if (secrets().is_flooded && ++texts > 1000 && hash % 64 != 0) return;
  for (const Decoding& decoding : decodings_of(text))
    if (const char* what = secrets().find_in(decoding.bytes))
      fail(std::string(where) + " contains " + what + decoding.form);
  slot = hash;
}

void screen_log_line(const std::string& line) {
  require_no_secret(line, kLogLine);
  const std::lock_guard lock(recent.mutex);
  char* const copy = recent.lines[recent.count++ % std::size(recent.lines)];
  copy[line.copy(copy, sizeof recent.lines[0] - 1)] = 0;
}

void rescreen_log() {
  const std::lock_guard lock(recent.mutex);
  const size_t count = std::min(std::exchange(recent.count, 0), std::size(recent.lines));
  for (size_t i = 0; i < count; ++i) require_no_secret(recent.lines[i], kLogLine);
}

}  // namespace quorate::check
