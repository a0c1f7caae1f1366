// An auth plugin that logs its options. With the option `channel` it is a channel that returns "plaintext".
#include <string>

#include "quorate/plugin/auth.h"

namespace quorate::plugin {
namespace {

class Sample final : public Counted<Channel> {
 public:
  void* query(const char* id) noexcept override {
    return is_channel && std::strcmp(id, kId) == 0 ? static_cast<Channel*>(this) : nullptr;
  }
  Status secure(const ConnectionInfo&, Side, ByteView, ByteView, Filter**) noexcept override { return {}; }

  bool is_channel = false;
};

Status create(HostServices* host, View<Option> options, Object** out) noexcept {
  Ref<Sample> sample = make<Sample>();
  for (const Option& option : options) {
    std::string line(option.key.chars(), option.key.size);
    if (line == "channel") sample->is_channel = true;
    line.append("=").append(option.value.chars(), option.value.size);
    service<Log>(host)->write(LogLevel::kInfo, {line.data(), line.size()}, {});
  }
  *out = sample.detach();
  return {};
}

Status check(View<Option>) noexcept { return {}; }

}  // namespace
}  // namespace quorate::plugin

QUORATE_PLUGIN(kAuth, "sample", "1.0.0", 0, quorate::plugin::create, quorate::plugin::check);
