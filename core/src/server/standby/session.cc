#include "server/standby/session.h"

#include "telemetry/log.h"

namespace quorate::server::standby {

Session::Session(const Parts& parts)
    : env(parts.env),
      replicated(parts.replicated),
      source(executor(), env.host.source, env.options.standby, state().source_cluster),
      proposals_(parts.proposals),
      revisions_(parts.revisions),
      scope_(executor()) {}

void Session::propose(EntryKind kind, const std::string& request, Done done) {
  const auto shared = std::make_shared<Done>(scope_.guard(std::move(done)));
  const auto error = proposals_.propose(
      encode_entry(kind, request),
      [shared](Outcome& outcome) { (*shared)(outcome.error.value_or(api::RpcError())); },
      /*as_leader=*/true);
  if (error) executor()->post([shared, error] { (*shared)(*error); });
}

void Session::propose(const StandbyCommand& command, Done done) {
  propose(EntryKind::kStandbyCommand, encode(command), std::move(done));
}

void Session::propose(const backup::ChangeBatch& changes, Done done) {
  propose(EntryKind::kStandbyChanges, backup::encode(changes), std::move(done));
}

void Session::when_applied(int64_t revision, uint64_t timeout_ns, Done done) {
  revisions_.wait(revision, env.now_ns() + timeout_ns, scope_.guard(std::move(done)));
}

void Session::declare_broken(const std::string& cause) {
  if (!std::exchange(is_broken_, true)) propose_break(cause);
}

void Session::propose_break(const std::string& cause) {
  if (!state().follows()) return;
  propose(StandbyCommand{.kind = StandbyCommand::Kind::kBreak, .cause = cause},
          [this, cause](const api::RpcError& error) {
            if (!error.ok()) scope_.after(100 * kMillisecond, [this, cause] { propose_break(cause); });
          });
}

void Session::warn(std::string_view message, const std::string& reason) {
  const uint64_t now = env.now_ns();
  std::erase_if(warned_ns_, [now](const auto& warned) { return now - warned.second > 60 * kSecond; });
  if (warned_ns_.emplace(std::string(message) + reason, now).second)
    log_warn(env.runtime.log, message, {{"reason", reason}});
}

}  // namespace quorate::server::standby
