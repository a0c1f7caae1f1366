// What a verifier or an issuer gives its result to. [thread-safe]
#pragma once

#include <atomic>

#include "host/auth/open_calls.h"
#include "libs/loader/auth_result.h"
#include "quorate/plugin/auth_login.h"
#include "quorate/plugin/auth_revocation.h"

namespace quorate::host {

template <typename Interface>
class CompletionBase : public plugin::Counted<Interface>,
                       public plugin::PasswordBinding,
                       public plugin::VerdictOptions,
                       public plugin::WatchExpiry {
 public:
  CompletionBase(PendingResults::Sender sender, OpenCalls::Token call)
      : sender_(std::move(sender)), call_(std::move(call)) {}
  ~CompletionBase() override {
    if (!is_complete_)
      complete(
          AuthResult::of(plugin::Status(plugin::Code::kInternal, "dropped the request without an answer")));
  }

  void* query(const char* id) noexcept final {
    if (std::string_view(id) == VerdictOptions::kId) return static_cast<VerdictOptions*>(this);
    if (std::string_view(id) == WatchExpiry::kId) return static_cast<WatchExpiry*>(this);
    return std::string_view(id) == PasswordBinding::kId ? static_cast<PasswordBinding*>(this) : nullptr;
  }
  uint64_t password_id() noexcept final { return password_id_; }
  void set_password_id(uint64_t id) noexcept final { password_id_ = id; }
  void set_recheck() noexcept final { needs_recheck_ = true; }
  bool needs_recheck() noexcept final {
    knows_of_recheck_ = true;
    return needs_recheck_;
  }
  void remember_refusal() noexcept final { is_remembered_ = true; }
  void set_expires_watches() noexcept final { expires_watches_ = true; }
  bool expires_watches() noexcept final { return expires_watches_; }

  void reject(const plugin::Status& why) noexcept final {
    complete(AuthResult::of(why.ok() ? plugin::Status(plugin::Code::kInternal, "rejected with the status ok")
                                     : why));
  }

 protected:
  bool drops_recheck() const { return needs_recheck_ && !knows_of_recheck_; }
  void complete(AuthResult result) {
    if (is_complete_.exchange(true)) return;
    call_.reset();
    result.is_remembered = is_remembered_;
    sender_.send(std::move(result));
  }

 private:
  const PendingResults::Sender sender_;
  OpenCalls::Token call_;
  std::atomic<bool> is_complete_{false}, needs_recheck_{false}, knows_of_recheck_{false},
      is_remembered_{false}, expires_watches_{false};
  std::atomic<uint64_t> password_id_{0};
};

class VerifierCompletion final : public CompletionBase<plugin::Completion> {
 public:
  using CompletionBase::CompletionBase;
  void accept(const plugin::PrincipalInfo& info) noexcept override {
    AuthResult result = AuthResult::of_principal(info);
    if (!result.principal.external) result.principal.password_id = password_id();
    result.principal.needs_recheck = needs_recheck();
    result.principal.expires_watches = expires_watches();
    complete(std::move(result));
  }
};

class IssuerCompletion final : public CompletionBase<plugin::TokenCompletion> {
 public:
  using CompletionBase::CompletionBase;
  void issue(plugin::ByteView token) noexcept override {
    if (!drops_recheck()) return complete(AuthResult::of_token(token));
    reject({plugin::Code::kUnsupported,
            "its tokens cannot end streams, as the login's plugin asks; upgrade it"});
  }
};

}  // namespace quorate::host
