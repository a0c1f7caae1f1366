#include "tools/check/suite.h"

#include <chrono>
#include <cstdio>
#include <thread>

#include "host/base/machine.h"
#include "tools/common/hex.h"

namespace quorate::check {
namespace {

class StderrLog final : public plugin::Counted<plugin::Log> {
 public:
  // Always, so that the plugin's logging code runs.
  bool enabled(plugin::LogLevel) noexcept override { return true; }
  void write(plugin::LogLevel, plugin::ByteView message, plugin::ByteView fields) noexcept override {
    if (!printing) return;
    std::string line = "log: ";
    line.append(message.chars(), message.size).append(" ").append(fields.chars(), fields.size).append("\n");
    std::fputs(line.c_str(), stderr);
  }
  bool printing = false;
};

StderrLog& plugin_log() {
  static auto* const made = new StderrLog;  // never destroyed: a plugin's threads may outlive a check
  return *made;
}

}  // namespace

plugin::Ref<plugin::Object> Target::create(plugin::HostServices* host) const {
  const std::vector<plugin::Option> list = view_of(options);
  plugin::Ref<plugin::Object> root;
  const plugin::Status created = descriptor()->create(host, {list.data(), list.size()}, root.out());
  if (created.code() == plugin::Code::kInvalid) refuse(created.text());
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
}

void* Host::query(const char* id) noexcept {
  const auto found = services_.find(std::string_view(id));
  return found == services_.end() ? nullptr : found->second;
}

void require_code(const plugin::Status& status, plugin::Code expected, std::string_view call) {
  if (status.code() == expected) return;
  fail(std::string(call) + " returned " + describe(status) + "; it must return " +
       plugin::code_name(expected));
}

void check_unknown_option(const Target& target) {
  if (target.descriptor()->check_options == nullptr) skip("the descriptor has no check_options()");
  Options options = target.options;
  options.emplace_back("no_such_option", "1");
  const std::vector<plugin::Option> list = view_of(options);
  const plugin::Status status = target.descriptor()->check_options({list.data(), list.size()});
  require_code(status, plugin::Code::kInvalid, "check_options() with the option no_such_option");
  require(std::string_view(status.text()).find("no_such_option") != std::string_view::npos,
          "check_options() returned " + describe(status) + "; the text must name the option no_such_option");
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
  std::string text = plugin::code_name(status.code());
  if (status.text_size() != 0) text.append(" (\"").append(status.text()).append("\")");
  return text;
}

std::string quote(std::string_view bytes) {
  constexpr size_t kMaxShown = 40;
  std::string text = "\"";
  for (const char c : bytes.substr(0, kMaxShown)) {
    if (c >= ' ' && c <= '~' && c != '"' && c != '\\') {
      text += c;
    } else {
      text.append("\\x").append(tools::hex(static_cast<uint8_t>(c), 2));
    }
  }
  text += '"';
  if (bytes.size() > kMaxShown) text.append("... (").append(std::to_string(bytes.size())).append(" bytes)");
  return text;
}

std::vector<plugin::Option> view_of(const Options& options) {
  std::vector<plugin::Option> list;
  list.reserve(options.size());
  for (const auto& [key, value] : options)
    list.push_back({{key.data(), key.size()}, {value.data(), value.size()}});
  return list;
}

void print_plugin_log() { plugin_log().printing = true; }

}  // namespace quorate::check
