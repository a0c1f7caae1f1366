#include "tools/check/auth/instance.h"

#include "libs/io/address/host_names.h"
#include "libs/io/base/machine.h"
#include "quorate/plugin/auth_channel.h"
#include "quorate/plugin/auth_channel_health.h"
#include "tools/check/auth/requests.h"

namespace quorate::check::auth {
namespace {

using plugin::Code;
using plugin::Status;

std::atomic<bool> is_hesitating{false};
std::atomic<uint64_t> monotonic_offset_ns{0}, unix_offset_ns{0};

struct HesitantClock final : plugin::Counted<plugin::Clock> {
  uint64_t monotonic_ns() noexcept override {
    return hesitate(), host::machine().clock.monotonic_ns() + monotonic_offset_ns;
  }
  uint64_t unix_ns() noexcept override {
    return hesitate(), host::machine().clock.unix_ns() + unix_offset_ns;
  }
};

}  // namespace

// The machine's files, which may be made to fail.
class WatchedFiles final : public plugin::Counted<plugin::Files> {
 public:
  Status open(const char* path, uint32_t flags, plugin::File** out) noexcept override {
    return pass(flags != plugin::kOpenRead, [&] { return files_.open(path, flags, out); });
  }
  Status rename(const char* from, const char* to) noexcept override {
    return pass(true, [&] { return files_.rename(from, to); });
  }
  Status remove(const char* path) noexcept override {
    return pass(true, [&] { return files_.remove(path); });
  }
  Status link(const char* from, const char* to) noexcept override {
    return pass(true, [&] { return files_.link(from, to); });
  }
  Status list(const char* directory, plugin::NameSink* sink) noexcept override {
    return pass(false, [&] { return files_.list(directory, sink); });
  }
  Status stat(const char* path, plugin::FileStat* out) noexcept override {
    return pass(false, [&] { return files_.stat(path, out); });
  }
  Status make_dir(const char* path) noexcept override {
    return pass(true, [&] { return files_.make_dir(path); });
  }
  Status sync_dir(const char* path) noexcept override { return files_.sync_dir(path); }
  Status lock(const char* path, plugin::File** out) noexcept override {
    return pass(true, [&] { return files_.lock(path, out); });
  }
  Status free_space(const char* path, uint64_t* bytes) noexcept override {
    before_blocking("the host's Files");
    return files_.free_space(path, bytes);
  }

  std::atomic<Code> failure{Code::kOk};
  mutable std::atomic<bool> has_failed{false};
  bool forbids_writes = false;

 private:
  Status pass(bool writes, const std::function<Status()>& call) const {
    require(!writes || !forbids_writes, "load() wrote a file although check_only was set");
    before_blocking("the host's Files");
    hesitate();
    if (failure != Code::kOk) has_failed = true;
    return failure == Code::kOk ? call() : Status(failure, "a fault that the checker has injected");
  }

  plugin::Files& files_ = host::machine().files;
};

void start_hesitating() { is_hesitating = true; }

void hesitate() {
  thread_local uint64_t calls = 0;
  if (is_hesitating && ++calls % 3 == 0) sleep_unwatched(10);
}

void Instance::fail_files(Code code) const { files_->failure = code; }

bool Instance::has_met_failure() const { return files_->has_failed; }

void advance_clock(bool also_wall_clock) {
  constexpr uint64_t kHourNs = 3'600'000'000'000;
  monotonic_offset_ns += kHourNs;
  if (also_wall_clock) unix_offset_ns += kHourNs;
}

const Figures& Instance::observe() const {
  figures_.observe(root_.get());
  return figures_;
}

Instance::~Instance() {
  if (is_in_service) observe();
}

Instance::Instance(const Target& target, plugin::Offload* offload, bool check_only)
    : is_in_service(!check_only), files_(new WatchedFiles) {
  // Never destroyed, since a plugin's threads may use the services until the process ends.
  static auto* const hosts = new std::vector<plugin::Ref<Host>>;
  static auto* const names = new host::SystemHostNames;
  Host* services = hosts->emplace_back(plugin::make<Host>()).get();
  services->offer<plugin::HostNameCheck>(names);
  static auto* const clock = new HesitantClock;
  services->offer<plugin::Clock>(clock);
  services->offer<plugin::Files>(files_);
  files_->forbids_writes = check_only;
  if (offload != nullptr) services->offer(offload);
  add_credentials_as_secrets(target);
  step("create()");
  root_ = target.create(services);
  step("load()");
  if (auto* setup = find<plugin::AuthSetup>()) {
    if (const plugin::Status s = setup->load(); !s.ok()) refuse_options(s);
  }
  if (auto* health = find<plugin::ChannelHealth>()) {
    const std::string host = setting(target, "server-name", "localhost");
    health->add_host(plugin::ListenerRole::kPeer, {host.data(), host.size()});
  }
  if (auto* files = find<plugin::ChannelFiles>()) require_ok(files->load(check_only), "ChannelFiles::load()");
}

std::string setting(const Target& target, const std::string& name, const std::string& fallback) {
  const auto found = target.settings.find(name);
  return found == target.settings.end() ? fallback : found->second;
}

}  // namespace quorate::check::auth
