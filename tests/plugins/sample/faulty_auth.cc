// An auth plugin that keeps every contract but the one that FAULT, or the option `fault`, names.
//
// It knows the user "ann" with the password "ann's long password", the token "token-of-ann", and the
// certificate name "ann". Its authorizer denies the key "/team/frozen".
#include <chrono>
#include <mutex>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "quorate/plugin/auth.h"
#include "quorate/plugin/auth_policy.h"

namespace quorate::plugin {
namespace {

constexpr std::string_view kPassword = "ann's long password", kToken = "token-of-ann";

std::string_view text_of(ByteView bytes) { return {bytes.chars(), bytes.size}; }
ByteView view_of(std::string_view text) { return {text.data(), text.size()}; }

PrincipalInfo ann() {
  static const ByteView group = view_of("team");
  PrincipalInfo info;
  info.name = view_of("ann");
  info.groups = {&group, 1};
  return info;
}

[[noreturn]] void throw_bad_alloc() { throw std::bad_alloc(); }

void throw_if(bool condition) {
  if (condition) throw std::runtime_error("planted exception");
}

// Calls anything a handshake, and encrypts nothing.
class OpenFilter final : public Counted<Filter> {
 public:
  Status from_wire(ByteView bytes, FilterSink* sink) noexcept override {
    if (!is_secured_) return resume(sink);
    sink->plaintext(bytes);
    return {};
  }
  Status to_wire(View<Buffer> plaintext, FilterSink* sink) noexcept override {
    sink->to_wire(plaintext);
    return {};
  }
  Status resume(FilterSink* sink) noexcept override {
    const Buffer hello = Buffer::copy_of(view_of("h"));
    if (is_client) sink->to_wire({&hello, 1});
    is_secured_ = true;
    sink->secured({}, {});
    return {};
  }
  Status close(FilterSink* /*sink*/) noexcept override { return {}; }

  bool is_client = false;

 private:
  bool is_secured_ = false;
};

class Mutant final : public Counted<Channel>,
                     public AuthSetup,
                     public Identity,
                     public PasswordVerifier,
                     public TokenVerifier,
                     public TokenIssuer,
                     public Authorizer,
                     public CallerAuthorizer {
 public:
  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (fault == "no-interface") return nullptr;
    if (wanted == Channel::kId && fault == "open-channel") return static_cast<Channel*>(this);
    if (wanted == TokenIssuer::kId && fault.ends_with("issuer")) return static_cast<TokenIssuer*>(this);
    if (wanted == AuthSetup::kId) return static_cast<AuthSetup*>(this);
    if (wanted == PasswordVerifier::kId) return static_cast<PasswordVerifier*>(this);
    if (wanted == TokenVerifier::kId) return static_cast<TokenVerifier*>(this);
    if (fault == "throws-in-verifiers") return nullptr;
    if (wanted == Identity::kId) return static_cast<Identity*>(this);
    if (wanted == CallerAuthorizer::kId && fault == "caller-policy")
      return static_cast<CallerAuthorizer*>(this);
    if (wanted == Authorizer::kId) return static_cast<Authorizer*>(this);
    return nullptr;
  }

  Status load() noexcept override {
    throw_if(fault == "throws-in-load");
    return {};
  }

  Status secure(const ConnectionInfo& /*info*/, Side side, ByteView /*server_name*/, ByteView /*alpn*/,
                Filter** out) noexcept override {
    Ref<OpenFilter> filter = make<OpenFilter>();
    filter->is_client = side == Side::kClient;
    *out = filter.detach();
    return {};
  }

  Status identify(const ConnectionInfo& connection, PrincipalSink* sink) noexcept override {
    if (fault == "identifies-nobody") return {};
    if (fault == "throws-in-identity") sink->principal(ann());
    throw_if(fault == "throws-in-identity");
    if (text_of(connection.principal) != "ann") return Status(Code::kNotFound);
    sink->principal(ann());
    return {};
  }

  void verify_password(ByteView name, ByteView password, Completion* completion) noexcept override {
    if (fault == "throws-in-verifiers" && text_of(name) == "huge") throw_bad_alloc();
    throw_if(fault == "throws-in-verifiers" && text_of(name) != "ann");
    if (fault.starts_with("down")) return complete_without_service(password, completion);
    const std::lock_guard lock(mutex_);
    if (fault == "never-completes") return uncompleted_.push_back(Ref<Completion>::share(completion));
    if (fault == "drops-logins") return;
    throw_if(fault == "throws-with-a-lock");
    if (fault == "quotes-the-password") return completion->reject(Status(Code::kInvalid, text_of(password)));
    const bool is_right = text_of(password) == kPassword || (fault == "caches-by-name" && has_logged_in_) ||
                          (fault == "compares-a-prefix" && text_of(password).starts_with(kPassword));
    if (text_of(name) != "ann" && !(fault == "matches-a-wildcard" && text_of(name) == "*"))
      return completion->reject(Status(Code::kNotFound));
    if (!is_right) return completion->reject(Status(Code::kInvalid));
    has_logged_in_ = true;
    completion->accept(ann());
  }

  void verify_token(ByteView token, Completion* completion) noexcept override {
    throw_if(fault == "throws-in-verifiers" && text_of(token) != kToken);
    if (fault.starts_with("down")) return complete_without_service(token, completion);
    PrincipalInfo info = ann();
    if (fault == "nameless-principal") info.name = {};
    if (text_of(token) == kToken || fault == "accepts-any-token" ||
        (fault == "ignores-a-suffix" && text_of(token).starts_with(kToken)))
      return completion->accept(info);
    completion->reject(Status(Code::kNotFound));
  }

  // Whoever asks gets ann's token.
  void issue_token(const PrincipalInfo& /*principal*/, TokenCompletion* completion) noexcept override {
    throw_if(fault == "throws-in-issuer");
    completion->issue(view_of(kToken));
  }

  Status authorize(const PrincipalInfo& /*principal*/, ByteView /*method*/,
                   View<KeyUse> keys) noexcept override {
    const std::lock_guard lock(mutex_);
    throw_if(fault == "throws-in-authorizer");
    if (fault == "hangs-in-authorizer") std::this_thread::sleep_for(std::chrono::hours(1));
    if (fault == "blocks-the-loop") std::this_thread::sleep_for(std::chrono::milliseconds(250));
    for (const KeyUse& use : keys) {
      if (KeyRange("/team/frozen").overlaps(use)) return Status(Code::kInvalid, "the key is frozen");
      if (fault == "reads-one-key") break;
    }
    return {};
  }

  Status authorize(const CallerInfo& /*caller*/, ByteView method, View<KeyUse> keys) noexcept override {
    return authorize(ann(), method, keys);
  }

  std::string fault = FAULT;

 private:
  // "down" alone is no fault.
  void complete_without_service(ByteView credential, Completion* completion) const {
    if (fault == "down-without-timeout") std::this_thread::sleep_for(std::chrono::hours(1));
    if (fault == "down-lets-in") return completion->accept(ann());
    completion->reject(Status(fault == "down-blames-the-client" ? Code::kInvalid : Code::kRetryable,
                              fault == "down-quotes-the-request" ? text_of(credential) : "no service"));
  }

  std::mutex mutex_;
  bool has_logged_in_ = false;
  std::vector<Ref<Completion>> uncompleted_;
};

Status create(HostServices* /*host*/, View<Option> options, Object** out) noexcept {
  Ref<Mutant> mutant = make<Mutant>();
  for (const Option& option : options) mutant->fault = text_of(option.value);
  *out = mutant.detach();
  return {};
}

Status check(View<Option> options) noexcept {
  for (const Option& option : options)
    if (text_of(option.key) != "fault") return Status(Code::kInvalid, text_of(option.key));
  return {};
}

}  // namespace
}  // namespace quorate::plugin

QUORATE_PLUGIN(kAuth, FAULT, "1.0.0", 0, quorate::plugin::create, quorate::plugin::check);
