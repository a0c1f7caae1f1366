#include "libs/loader/auth_result.h"

#include <algorithm>
#include <mutex>

namespace quorate::host {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

bool is_name(ByteView name) {
  return name.data != nullptr && name.size != 0 && name.size <= plugin::kMaxNameBytes;
}

// Empty: nothing is wrong.
std::string fault_of(const plugin::PrincipalInfo& info) {
  const std::string bad_size = " that is empty or over " + std::to_string(plugin::kMaxNameBytes) + " bytes";
  if (info.struct_size < sizeof info) return "a struct_size that is too small";
  if (!is_name(info.name)) return "a name" + bad_size;
  if (info.groups.size > plugin::kMaxGroups)
    return "more than " + std::to_string(plugin::kMaxGroups) + " groups";
  if (info.groups.empty()) return {};
  if (info.external == 0) return "groups for a user of the cluster";
  if (info.groups.data == nullptr || !std::all_of(info.groups.begin(), info.groups.end(), is_name))
    return "a group" + bad_size;
  return {};
}

}  // namespace

AuthResult AuthResult::of(Status status) {
  AuthResult result;
  result.status = std::move(status);
  return result;
}

AuthResult AuthResult::of_principal(const plugin::PrincipalInfo& info) {
  if (const std::string fault = fault_of(info); !fault.empty())
    return of(Status(Code::kInternal, "answered with " + fault));
  AuthResult result;
  result.principal.name.assign(info.name.chars(), info.name.size);
  result.principal.external = info.external != 0;
  for (const ByteView group : info.groups) result.principal.groups.emplace_back(group.chars(), group.size);
  result.principal.auth_revision = info.auth_revision;
  result.principal.expires_unix_s = result.expires_unix_s = info.expires_unix_s;
  return result;
}

AuthResult AuthResult::of_token(ByteView token) {
  if (token.size > plugin::kMaxTokenBytes)
    return of(Status(Code::kInternal, "issued a token of over " + std::to_string(plugin::kMaxTokenBytes) +
                                          " bytes; give the user fewer groups"));
  if (token.data == nullptr || token.empty() ||
      !std::all_of(token.data, token.data + token.size, [](uint8_t c) { return c > ' ' && c <= '~'; }))
    return of(Status(Code::kInternal, "issued a token that is empty or not printable ASCII"));
  AuthResult result;
  result.text.assign(token.chars(), token.size);
  return result;
}

struct PendingResults::Mailbox {
  std::mutex mutex;
  PendingResults* owner = nullptr;  // written on the loop, under the mutex
};

void PendingResults::Sender::send(AuthResult result) const {
  const std::lock_guard lock(mailbox_->mutex);
  if (mailbox_->owner == nullptr) return;
  mailbox_->owner->executor_->post([mailbox = mailbox_, id = id_, result = std::move(result)]() mutable {
    if (mailbox->owner != nullptr) mailbox->owner->deliver(id, std::move(result));
  });
}

PendingResults::PendingResults(Executor* executor)
    : executor_(executor), mailbox_(std::make_shared<Mailbox>()) {
  mailbox_->owner = this;
}

PendingResults::Sender PendingResults::expect(uint64_t timeout_ns, Done done) {
  const uint64_t id = ++last_id_;
  if (executor_ == nullptr) return {mailbox_, id};
  Waiter& waiter = waiters_[id];
  waiter.done = std::move(done);
  if (timeout_ns != 0) {
    waiter.timer = executor_->at(executor_->clock().monotonic_ns() + timeout_ns, [this, id, timeout_ns] {
      const std::string text = "did not answer within " + std::to_string(timeout_ns / 1'000'000) + " ms";
      deliver(id, AuthResult::of(Status(Code::kRetryable, text)));
    });
  }
  return {mailbox_, id};
}

void PendingResults::deliver(uint64_t id, AuthResult result) {
  auto entry = waiters_.extract(id);
  if (entry.empty()) return;
  executor_->cancel(entry.mapped().timer);
  entry.mapped().done(std::move(result));
}

void PendingResults::stop() {
  {
    const std::lock_guard lock(mailbox_->mutex);
    mailbox_->owner = nullptr;
  }
  const auto dropped = std::exchange(waiters_, {});
  for (const auto& [id, waiter] : dropped) executor_->cancel(waiter.timer);
  executor_ = nullptr;
}

}  // namespace quorate::host
