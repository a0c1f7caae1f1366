#include "server/rpc/lock_cleaner.h"

#include <utility>

#include "server/rpc/own_call.h"
#include "server/rpc/service_context.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

constexpr size_t kMaxRemovalsInFlight = 1024;
constexpr size_t kMaxGrantedRevisions = 4096;
constexpr uint64_t kRemovalRetryNs = 500'000'000;

// The caller may have lost its permission since its write, or authentication may have been enabled.
Caller with_system_rights(Caller caller, const auth::AuthStore& store) {
  if (!caller.identity && !store.enabled()) return caller;
  auth::Identity identity = caller.identity ? *caller.identity : auth::Identity();
  identity.system = true;
  caller.identity = std::make_shared<const auth::Identity>(std::move(identity));
  return caller;
}

}  // namespace

std::shared_ptr<LockCleaner::Claim> LockCleaner::open_claim(Caller caller, std::string key) {
  ++open_claims_;
  return {new Claim{.caller = std::move(caller), .key = std::move(key)},
          [weak = std::weak_ptr(self_)](Claim* dropped) {
            const std::unique_ptr<Claim> claim(dropped);
            if (const auto self = weak.lock()) self->release(std::move(*claim));
          }};
}

void LockCleaner::note_granted(int64_t revision) {
  granted_.insert(revision);
  if (granted_.size() > kMaxGrantedRevisions) granted_.erase(granted_.begin());
}

void LockCleaner::release(Claim claim) {
  --open_claims_;
  if (claim.revision != 0 && !claim.is_granted) queue_.push_back(std::move(claim));
  schedule();
}

// Never runs at once, because a claim may be dropped in the middle of applying an entry.
void LockCleaner::schedule() {
  if ((queue_.empty() && !finished_) || std::exchange(is_scheduled_, true)) return;
  Task task = [weak = std::weak_ptr(self_)] {
    if (const auto self = weak.lock()) self->run();
  };
  Executor& executor = *context_.runtime().executor;
  if (!is_failing_) return executor.post(std::move(task));
  executor.at(context_.now_ns() + kRemovalRetryNs, std::move(task));
}

void LockCleaner::run() {
  is_scheduled_ = false;
  while (!queue_.empty() && in_flight_ < (is_failing_ ? 1 : kMaxRemovalsInFlight)) {
    Claim claim = std::move(queue_.front());
    queue_.pop_front();
    remove(std::move(claim));
  }
  if (finished_ && unfinished() == 0) stop();
}

void LockCleaner::remove(Claim claim) {
  const std::string key = claim.key;
  api::Compare is_last_write{.target = api::Compare::CompareTarget::kMod, .key = key};
  is_last_write.set_mod_revision(claim.revision);
  const api::DeleteRangeRequest request{.key = key};
  api::RequestOp erase;
  erase.set_request_delete_range(&request);
  api::TxnRequest txn{.compare = {&is_last_write, 1}, .success = {&erase, 1}};
  const Caller caller = with_system_rights(claim.caller, context_.auth());
  ++in_flight_;
  ask<api::TxnResponse>(context_, caller, api::MethodId::kKVTxn, txn, nullptr,
                        [weak = std::weak_ptr(self_), claim = std::move(claim)](
                            const api::RpcError& error, const api::TxnResponse&) mutable {
                          if (const auto self = weak.lock())
                            self->on_removal_ended(std::move(claim), error.ok());
                        });
}

void LockCleaner::on_removal_ended(Claim claim, bool succeeded) {
  --in_flight_;
  is_failing_ = !succeeded;
  if (!succeeded) queue_.push_back(std::move(claim));
  schedule();
}

void LockCleaner::drain() {
  is_draining_ = true;
  context_.calls().finish_if(
      [](const Call& call) { return call.method().lifetime == api::Lifetime::kAwaitsLock; },
      api::rpc_error(api::Error::kStopped));
}

void LockCleaner::finish(uint64_t deadline_ns, Task done) {
  finished_ = std::move(done);
  if (!self_ || unfinished() == 0 || deadline_ns <= context_.now_ns()) return stop();
  context_.runtime().executor->at(deadline_ns, [weak = std::weak_ptr(self_)] {
    if (const auto self = weak.lock()) self->stop();
  });
}

void LockCleaner::stop() {
  if (unfinished() != 0) {
    log_warn(context_.runtime().log,
             "stopping before the keys of failed Lock and Campaign calls are removed; they may stay until "
             "their leases end",
             {{"keys", uint64_t{unfinished()}}});
  }
  close();
  std::exchange(finished_, nullptr)();
}

}  // namespace quorate::server
