// auth-freeze: denies writes below some prefixes to all but some roles. See README.md.
#include <quorate/plugin/auth_policy.h>
#include <quorate/plugin/options.h>

#include <algorithm>
#include <string>
#include <vector>

namespace {

namespace plugin = quorate::plugin;
using plugin::ByteView;
using plugin::Code;
using plugin::Status;

std::string text_of(ByteView bytes) { return {bytes.chars(), bytes.size}; }

struct Options {
  std::vector<std::string> prefixes;
  std::vector<std::string> except_roles;
};

// The host may pass any subset of the options, so a missing one is reported by create().
Status parse_options(plugin::View<plugin::Option> given, Options* out) {
  return plugin::OptionTable()
      .list("prefixes", &out->prefixes)
      .list("except-roles", &out->except_roles)
      .apply(given);
}

class FreezePlugin final : public plugin::Counted<plugin::Object>, public plugin::CallerAuthorizer {
 public:
  explicit FreezePlugin(const Options& options) : except_roles_(options.except_roles) {
    for (const std::string& prefix : options.prefixes) frozen_.push_back(plugin::KeyRange::of_prefix(prefix));
  }

  void* query(const char* id) noexcept override {
    return std::string_view(id) == CallerAuthorizer::kId ? static_cast<CallerAuthorizer*>(this) : nullptr;
  }

  // Runs on the member's loop for every request that the roles allow, so it must not block.
  Status authorize(const plugin::CallerInfo& caller, ByteView method,
                   plugin::View<plugin::KeyUse> keys) noexcept override {
    return plugin::guarded([&] {
      // A renewal counts as a write to its lease's keys. Denying it would let them expire.
      if (text_of(method) == "/etcdserverpb.Lease/LeaseKeepAlive") return Status();
      const bool writes_frozen = std::ranges::any_of(keys, [this](const plugin::KeyUse& use) {
        return use.write != 0 &&
               std::ranges::any_of(frozen_, [&](const auto& range) { return range.overlaps(use); });
      });
      if (!writes_frozen) return Status();
      for (const ByteView role : caller.roles)
        if (std::ranges::count(except_roles_, text_of(role)) != 0) return Status();
      // The member logs this text. The client sees "permission denied".
      return Status(Code::kInvalid, "a write from " + text_of(caller.address) + " touches a frozen prefix");
    });
  }

 private:
  const std::vector<std::string> except_roles_;
  std::vector<plugin::KeyRange> frozen_;
};

Status create(plugin::HostServices* /*host*/, plugin::View<plugin::Option> given,
              plugin::Object** out) noexcept {
  return plugin::guarded([&] {
    Options options;
    if (Status s = parse_options(given, &options); !s.ok()) return s;
    if (options.prefixes.empty()) return Status(Code::kInvalid, "the option prefixes is missing");
    *out = new FreezePlugin(options);
    return Status();
  });
}

Status check_options(plugin::View<plugin::Option> given) noexcept {
  return plugin::guarded([&] {
    Options options;
    return parse_options(given, &options);
  });
}

}  // namespace

// kNeedsAbi11: the plugin takes a list.
QUORATE_PLUGIN(kAuth, "freeze", "1.0.0", 0, create, check_options, plugin::kNeedsAbi11);
