#include "server/rpc/lock_cleaner.h"

#include <utility>

#include "api/ranges.h"
#include "server/rpc/own_call.h"
#include "server/rpc/service_context.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

constexpr size_t kMaxRemovalsInFlight = 1024;
constexpr size_t kMaxGrantedRevisions = 4096;
constexpr uint64_t kRemovalRetryNs = 500'000'000;
constexpr uint64_t kKeptKeyWarningNs = 60'000'000'000;

bool was_kept_as_oldest(const api::TxnResponse& response) {
  return !response.responses.empty() && response.responses[0].response_txn != nullptr &&
         response.responses[0].response_txn->succeeded;
}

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
  return {new Claim{.caller = std::move(caller),
                    .key = std::move(key),
                    .met_old_member = context_.admin().may_have_member_before_0_5()},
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
  using Target = api::Compare::CompareTarget;
  claim.met_old_member = claim.met_old_member || context_.admin().may_have_member_before_0_5();
  const std::string key = claim.key;
  api::Compare conditions[] = {{.target = Target::kMod, .key = key}, {.target = Target::kCreate, .key = key}};
  conditions[0].set_mod_revision(claim.revision);
  conditions[1].set_create_revision(claim.revision);
  const api::DeleteRangeRequest request{.key = key};
  api::RequestOp erase;
  erase.set_request_delete_range(&request);

  const std::string prefix = key.substr(0, key.rfind('/') + 1), end = api::prefix_end(prefix);
  api::Compare is_oldest{
      .result = api::Compare::CompareResult::kGreater, .target = Target::kCreate, .key = prefix};
  is_oldest.range_end = end;
  is_oldest.set_create_revision(claim.revision - 1);
  const api::TxnRequest unless_oldest{.compare = {&is_oldest, 1}, .failure = {&erase, 1}};
  api::RequestOp erase_unless_oldest;
  erase_unless_oldest.set_request_txn(&unless_oldest);

  const bool keeps_oldest = claim.met_old_member;
  api::TxnRequest txn{.compare = {conditions, 1}, .success = {&erase, 1}};
  if (keeps_oldest) txn = {.compare = {conditions, 2}, .success = {&erase_unless_oldest, 1}};
  const Caller caller = with_system_rights(claim.caller, context_.auth());
  ++in_flight_;
  ask<api::TxnResponse>(context_, caller, api::MethodId::kKVTxn, txn, nullptr,
                        [weak = std::weak_ptr(self_), claim = std::move(claim)](
                            const api::RpcError& error, const api::TxnResponse& response) mutable {
                          const auto self = weak.lock();
                          if (!self) return;
                          if (error.ok() && was_kept_as_oldest(response)) self->log_kept_key();
                          self->on_removal_ended(std::move(claim), error.ok());
                        });
}

void LockCleaner::log_kept_key() {
  if (context_.now_ns() < next_warning_ns_) return;
  next_warning_ns_ = context_.now_ns() + kKeptKeyWarningNs;
  log_warn(context_.runtime().log,
           "keeping the key of a failed Lock or Campaign call until its lease ends, because a member that "
           "runs 0.4.0 or earlier, or has not been reached, may have granted a retry",
           {});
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
      [](const Call& call) {
        return call.method_id() == api::MethodId::kLock ||
               call.method_id() == api::MethodId::kElectionCampaign;
      },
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
