// An auth plugin with every interface but the channel. The user's name selects how it behaves.
//
// The password is "directory-secret", and a token is "dir:NAME". Options: `identity`, the user of calls
// without a token; `issuer`, to issue tokens; `prefix`, to know only the names that begin with it.
#include <chrono>
#include <cstdlib>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "quorate/plugin/auth_revocation.h"

namespace quorate::plugin {
namespace {

std::string text_of(ByteView bytes) { return {bytes.chars(), bytes.size}; }
ByteView view_of(std::string_view text) { return {text.data(), text.size()}; }

[[gnu::noinline]] int recurse(const volatile int* depth) {
  const volatile int deeper = *depth + 1;
  return deeper == 0 ? 0 : recurse(&deeper) + deeper;
}

// NOLINTBEGIN(clang-analyzer-core.*)
[[gnu::no_sanitize_undefined]] void crash_if_asked(const std::string& name) {
  volatile int* volatile pointer = nullptr;
  void (*volatile function)() = nullptr;
  const volatile int depth = 0;
  if (name == "null-pointer") *pointer = 1;
  if (name == "null-function") function();
  if (name == "stack-overflow") recurse(&depth);
  if (name == "abort") std::abort();
  if (name == "exit") std::exit(0);
  if (name == "quick-exit") std::quick_exit(0);
  if (name == "thread-throws") std::thread([] { throw 7; }).join();
}
// NOLINTEND(clang-analyzer-core.*)

class Directory final : public Counted<Object>,
                        public Identity,
                        public PasswordVerifier,
                        public TokenVerifier,
                        public TokenIssuer,
                        public Authorizer {
 public:
  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (wanted == Identity::kId && !identity.empty()) return static_cast<Identity*>(this);
    if (wanted == PasswordVerifier::kId) return static_cast<PasswordVerifier*>(this);
    if (wanted == TokenVerifier::kId) return static_cast<TokenVerifier*>(this);
    if (wanted == TokenIssuer::kId && issues) return static_cast<TokenIssuer*>(this);
    if (wanted == Authorizer::kId) return static_cast<Authorizer*>(this);
    return nullptr;
  }

  Status identify(const ConnectionInfo& /*connection*/, PrincipalSink* sink) noexcept override {
    if (identity == "down") return Status(Code::kIo, "the directory is down");
    if (identity != "drop") describe(identity, [sink](const PrincipalInfo& info) { sink->principal(info); });
    return {};
  }

  void verify_password(ByteView name, ByteView password, Completion* completion) noexcept override {
    if (text_of(password) != "directory-secret")
      return completion->reject(Status(Code::kInvalid, "wrong password"));
    respond(text_of(name), completion);
  }

  void verify_token(ByteView token, Completion* completion) noexcept override {
    if (!text_of(token).starts_with("dir:")) return completion->reject(Status(Code::kNotFound));
    respond(text_of(token).substr(4), completion);
  }

  void issue_token(const PrincipalInfo& principal, TokenCompletion* completion) noexcept override {
    completion->issue(view_of("dir:" + text_of(principal.name)));
  }

  Status authorize(const PrincipalInfo& /*principal*/, ByteView /*method*/,
                   View<KeyUse> keys) noexcept override {
    for (const KeyUse& use : keys)
      if (use.write != 0 && text_of(use.key).ends_with("frozen"))
        return Status(Code::kNotFound, "the key is frozen");
    return {};
  }

  std::string identity, prefix;
  bool issues = false;

 private:
  // The second group counts the results, which shows whether the host has asked again.
  template <typename Take>
  void describe(const std::string& name, Take take) {
    const std::string count = std::to_string(++responses_), huge(kMaxNameBytes + 1, 'x');
    std::vector<ByteView> groups = {view_of("team"), view_of(count)};
    if (name == "many-groups") groups.resize(kMaxGroups + 1, groups[0]);
    if (name == "empty-group") groups.emplace_back();
    if (name == "local") groups.clear();
    PrincipalInfo info;
    info.name = view_of(name);
    if (name == "empty-name") info.name = {};
    if (name == "huge-name") info.name = view_of(huge);
    info.external = name == "local" ? 0 : 1;
    info.groups = {groups.data(), groups.size()};
    if (name.starts_with("cached")) info.expires_unix_s = UINT64_MAX;
    if (name == "expired") info.expires_unix_s = 1;
    take(info);
  }

  void respond(const std::string& name, Completion* completion) {
    const auto kept = Ref<Completion>::share(completion);
    const auto accept = [kept](const PrincipalInfo& info) { kept->accept(info); };
    if (!name.starts_with(prefix)) return completion->reject(Status(Code::kNotFound, "no such user"));
    crash_if_asked(name);
    if (name.starts_with("remember")) {
      verdict_options(completion)->remember_refusal();
      return completion->reject(
          Status(name.ends_with("down") ? Code::kIo : Code::kInvalid, std::to_string(++responses_)));
    }
    if (name == "drop") return;
    if (name == "down") return completion->reject(Status(Code::kIo, "the directory is down"));
    if (name == "reject-ok") return completion->reject(Status());
    if (name == "silent") {
      const std::lock_guard lock(mutex_);
      uncompleted_.push_back(kept);
      return;
    }
    if (name == "later") {
      std::thread([self = Ref<Directory>::share(this), name, accept] {
        self->describe(name, accept);
      }).detach();
      return;
    }
    if (name == "stuck") std::this_thread::sleep_for(std::chrono::hours(1));
    if (name == "reject-first") completion->reject(Status(Code::kInvalid, "first answer"));
    describe(name, accept);
    completion->reject(Status(Code::kInvalid, "second answer"));
  }

  std::atomic<uint64_t> responses_{0};
  std::mutex mutex_;
  std::vector<Ref<Completion>> uncompleted_;
};

Status create(HostServices* /*host*/, View<Option> options, Object** out) noexcept {
  Ref<Directory> directory = make<Directory>();
  for (const Option& option : options) {
    if (text_of(option.key) == "identity") directory->identity = text_of(option.value);
    if (text_of(option.key) == "prefix") directory->prefix = text_of(option.value);
    if (text_of(option.key) == "issuer") directory->issues = true;
  }
  *out = directory.detach();
  return {};
}

Status check(View<Option> /*options*/) noexcept { return {}; }

}  // namespace
}  // namespace quorate::plugin

QUORATE_PLUGIN(kAuth, "directory", "1.0.0", quorate::plugin::kCapOwnsThreads, quorate::plugin::create,
               quorate::plugin::check);
