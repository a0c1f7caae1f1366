#include "tools/check/suite.h"

#include <chrono>
#include <cstdio>
#include <thread>

#include "base/strings.h"
#include "gateway/json_syntax.h"
#include "libs/io/base/machine.h"
#include "quorate/plugin/secret.h"
#include "tools/check/watch/secrets.h"

namespace quorate::check {
namespace {

class StderrLog final : public plugin::Counted<plugin::Log> {
 public:
  // Always, so that the plugin's logging code runs.
  bool enabled(plugin::LogLevel) noexcept override { return true; }
  void write(plugin::LogLevel, plugin::ByteView message, plugin::ByteView fields) noexcept override {
    const std::string_view json(fields.chars(), fields.size);
    std::string line = "log: ";
    line.append(message.chars(), message.size).append(" ").append(json).append("\n");
    if (printing) std::fputs(line.c_str(), stderr);
    screen_log_line(line);
    if (!json.empty() && (json.front() != '{' || !gateway::syntax_error(json).empty()))
      fail("the fields of a log line are no JSON object: " + quote(json) + "; use json_string.h for texts");
  }
  bool printing = false;
};

// The options of the create() that this thread is in.
thread_local const Options* options_in_use = nullptr;

struct SecretMarks final : plugin::SecretOptions {
  void mark_secret(plugin::ByteView name) noexcept override {
    if (options_in_use != nullptr) add_secret_option(*options_in_use, {name.chars(), name.size});
  }
} secret_marks;

StderrLog& plugin_log() {
  static auto* const made = new StderrLog;  // never destroyed: a plugin's threads may outlive a check
  return *made;
}

}  // namespace

plugin::Ref<plugin::Object> Target::create(plugin::HostServices* host) const {
  plugin::Ref<plugin::Object> root;
  options_in_use = &options;
  const plugin::Status created = descriptor()->create(host, Lender()(options), root.out());
  options_in_use = nullptr;
  if (created.code() == plugin::Code::kInvalid) refuse_options(created);
  require_ok(created, "create()");
  require(root.get() != nullptr, "create() returned ok without an object");
  return root;
}

Host::Host() {
  offer<plugin::HostServices>(this);
  offer<plugin::Files>(&host::machine().files);
  offer<plugin::Clock>(&host::machine().clock);
  offer<plugin::Random>(&host::machine().random);
  offer<plugin::Log>(&plugin_log());
  offer<plugin::SecretOptions>(&secret_marks);
}

void* Host::query(const char* id) noexcept {
  const auto found = services_.find(std::string_view(id));
  return found == services_.end() ? nullptr : found->second;
}

Lender::~Lender() {
  for (std::string& copy : copies_) {
    std::fill(copy.begin(), copy.end(), '#');
    asm volatile("" : : "r"(copy.data()) : "memory");  // or the compiler drops the stores
  }
}

plugin::ByteView Lender::operator()(std::string_view bytes) {
  std::string& copy = copies_.emplace_back(bytes.size() + 2, '#');
  return {copy.data(), bytes.copy(copy.data(), bytes.size())};
}

plugin::View<plugin::Option> Lender::operator()(const Options& options) {
  for (const auto& [key, value] : options) options_.push_back({(*this)(key), (*this)(value)});
  return {options_.data(), options_.size()};
}

void require_code(const plugin::Status& status, plugin::Code expected, std::string_view call) {
  if (screened(status).code() == expected) return;
  fail(std::string(call) + " returned " + describe(status) + "; it must return " +
       plugin::code_name(expected));
}

bool eventually(const std::function<bool()>& condition, int seconds) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(seconds);
  while (!condition()) {
    if (std::chrono::steady_clock::now() > end) return false;
    std::this_thread::sleep_for(std::chrono::milliseconds(2));
  }
  return true;
}

std::string describe(const plugin::Status& status) {
  std::string text = plugin::code_name(screened(status).code());
  if (status.text_size() != 0) text.append(" (\"").append(status.text()).append("\")");
  return text;
}

std::string quote(std::string_view bytes) { return bytes_in_quotes(bytes, 40); }

std::vector<plugin::Option> view_of(const Options& options) {
  std::vector<plugin::Option> list;
  list.reserve(options.size());
  for (const auto& [key, value] : options)
    list.push_back({{key.data(), key.size()}, {value.data(), value.size()}});
  return list;
}

void print_plugin_log() { plugin_log().printing = true; }

}  // namespace quorate::check
