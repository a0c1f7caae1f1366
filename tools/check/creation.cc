// The duties of abi.h and of Object, which plugins of all kinds have.
#include "tools/check/storage/fault_files.h"
#include "tools/check/suite.h"
#include "tools/check/usage.h"
#include "tools/check/watch/secrets.h"

namespace quorate::check {
namespace {

// Counts its references, and outlives them.
template <typename Interface>
struct Borrowed : Interface {
  void retain() noexcept override { ++references; }
  void release() noexcept override {
    require(--references >= 0, "the plugin released a reference that it had only borrowed from the host");
  }
  void* query(const char*) noexcept override { return nullptr; }
  std::atomic<int> references{0};
};

struct BorrowedHost final : Borrowed<plugin::HostServices> {
  struct QuietLog final : Borrowed<plugin::Log> {
    bool enabled(plugin::LogLevel) noexcept override { return false; }
    void write(plugin::LogLevel, plugin::ByteView, plugin::ByteView) noexcept override {}
  };

  BorrowedHost() {
    services->offer<plugin::Files>(files.get());
    services->offer<plugin::Log>(&log);
  }
  void* query(const char* id) noexcept override { return services->query(id); }

  QuietLog log;
  const plugin::Ref<test::FaultFiles> files = plugin::make<test::FaultFiles>();
  const plugin::Ref<Host> services = plugin::make<Host>();
};

}  // namespace

void check_options(const Target& target) {
  const plugin::CheckOptionsFn check = target.descriptor()->check_options;
  if (check == nullptr) skip_not_offered("the descriptor has no check_options()");
  for (Options fewer = target.options; !fewer.empty();) {
    fewer.pop_back();
    step("check_options() with only some of the options");
    (void)check(Lender()(fewer));
  }
  Options options = target.options;
  options.emplace_back("no_such_option", "1");
  const plugin::Status status = check(Lender()(options));
  require_code(status, plugin::Code::kInvalid, "check_options() with the option no_such_option");
  require(std::string_view(status.text()).find("no_such_option") != std::string_view::npos,
          "check_options() returned " + describe(status) + "; the text must name the option no_such_option");
  require_ok(check(Lender()(target.options)), "check_options() after it had refused another option");
}

void check_creation(const Target& target) {
  const int64_t threads = count_threads();
  const plugin::Descriptor& descriptor = *target.descriptor();
  // A language runtime starts its threads when it is loaded, and more at any time.
  const bool has_runtime = count_threads() != threads;
  const int64_t descriptors = count_descriptors();
  BorrowedHost host;
  step("create()");
  plugin::Ref<plugin::Object> root = target.create(&host);
  require(has_runtime || count_threads() == threads, "create() started a thread; start it later");
  require(host.files->counters().total == 0, "create() used the host's Files; touch the disk later");
  require(has_runtime || count_descriptors() == descriptors, "create() left a file or a socket open");
  require(root->query("quorate.nothing/1") == nullptr, "query() must return null for an unknown id");
  step("retain() and release() of the root object");
  plugin::Ref<plugin::Object>(root).reset();
  require(root->query("") == nullptr, "query() must return null for an empty id");
  root.reset();
  require(host.references == 0 && host.log.references == 0,
          "the plugin holds a reference to the host after its root object was released");

  step("create() in a host that offers no services, where it may fail, but not crash");
  host.services->offer_nothing();
  (void)screened(descriptor.create(&host, Lender()(target.options), root.out()));

  // Only now are the secret options known.
  if (descriptor.check_options == nullptr) return;
  step("check_options() with an unknown option");
  Options options = target.options;
  options.emplace_back("no_such_option", "1");
  (void)screened(descriptor.check_options(Lender()(options)));
}

}  // namespace quorate::check
