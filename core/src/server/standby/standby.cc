#include "server/standby/standby.h"

#include "api/ids.h"
#include "server/standby/forwarder.h"
#include "server/standby/leader.h"
#include "telemetry/log.h"

namespace quorate::server {

struct Standby::Running {
  Running(const Parts& parts, ServiceContext& context)
      : revisions(parts.env, parts.state),
        view(parts.env, parts.state),
        forwarder({parts.env, parts.state, parts.reads, parts.proposals}, context, revisions, view) {}

  StandbyState seen;  // when the parts were last notified
  standby::RevisionWaiters revisions;
  standby::SourceView view;
  standby::Forwarder forwarder;
  std::vector<std::string> logged_problems;
  uint64_t next_log_ns = 0;
  std::unique_ptr<standby::Leader> leader;
};

Standby::Standby(const Parts& parts, ServiceContext& context, Task on_promoted)
    : parts_(parts), context_(context), on_promoted_(std::move(on_promoted)) {}

Standby::~Standby() = default;

plugin::Status Standby::check_options() const {
  if (parts_.env.options.standby.urls.empty() || parts_.state.standby.role != StandbyRole::kNone) return {};
  return {plugin::Code::kInvalid,
          "--standby-of: this member's data is not a standby's; remove the flag to serve this data on its "
          "own. To make a standby instead, check that the source has the data that you need, move each "
          "member's --data-dir aside, and start with --restore-from and --standby-of"};
}

void Standby::update() {
  if (parts_.state.standby.role == StandbyRole::kNone || is_closed_) return;
  if (!running_) {
    running_ = std::make_unique<Running>(parts_, context_);
    context_.router().set_upstream(&running_->forwarder);
    if (parts_.state.standby.follows() && !parts_.env.can_reach_source())
      log_error(parts_.env.runtime.log, "this member belongs to a standby; start it with --standby-of");
  }
  on_change();
  update_leader();
}

void Standby::on_change() {
  if (running_->seen != parts_.state.standby) {
    announce(std::exchange(running_->seen, parts_.state.standby));
    running_->forwarder.on_state();
    if (running_->leader) running_->leader->on_state();
    update_leader();
  }
  running_->revisions.release();
}

void Standby::announce(const StandbyState& before) {
  const StandbyState& state = parts_.state.standby;
  Log* const log = parts_.env.runtime.log;
  if (state.source_fenced && !before.source_fenced && before.role == StandbyRole::kPrimary)
    log_warn(log, "the old source has returned and is now fenced; it may have taken writes meanwhile");
  if (state.role == before.role) return;
  log_at(log, state.role == StandbyRole::kBroken ? LogLevel::kError : LogLevel::kInfo, "standby role",
         {{"role", name_of(state.role)},
          {"revision", parts_.state.store().revision()},
          LogField::if_present("cause", state.cause)});
  if (state.role == StandbyRole::kBroken) {
    context_.calls().for_each_stream([](StreamCall& call) { call.on_health(); });
    context_.calls().finish_if(
        [](const Call& call) { return call.method().worst_state < api::WorstState::kBroken; },
        standby_is_broken(state));
  }
  if (state.role != StandbyRole::kPrimary || !before.follows()) return;
  if (state.forced && parts_.state.store().compacted() > state.promoted_revision) {
    // A watch may be waiting for a revision that only the source had. When it resumes, it is notified that
    // this is compacted.
    context_.calls().finish_if(
        [](const Call& call) { return api::is_watch(call.method().id); },
        {api::GrpcCode::kUnavailable, "etcdserver: the revision was bumped; watch again"});
    parts_.hub->replace_store(parts_.state.store());
  }
  on_promoted_();
}

void Standby::update_leader() {
  const StandbyState& state = parts_.state.standby;
  // A source that was never verified may be any cluster, so it is not fenced after a forced promotion.
  const bool has_work = state.is_standby() || (!state.source_fenced && state.source_cluster != 0);
  const bool is_wanted =
      has_work && parts_.apply_queue->is_established_leader() && parts_.env.can_reach_source();
  if (is_wanted == (running_->leader != nullptr)) return;
  if (is_wanted) {
    running_->leader = std::make_unique<standby::Leader>(
        standby::Session::Parts{parts_.env, parts_.state, *parts_.proposals, running_->revisions},
        context_.storage_quota(), running_->view);
    return running_->leader->on_state();
  }
  running_->leader.reset();
  if (parts_.apply_queue->is_established_leader()) return;
  context_.calls().finish_if([](const Call& call) { return api::is_standby(call.method().id); },
                             api::rpc_error(api::Error::kLeaderChanged));
}

void Standby::tick() {
  if (!running_) return;
  running_->revisions.expire();
  running_->forwarder.tick();
  if (running_->leader) running_->leader->tick(running_->forwarder.source_revision());
  running_->view.tick();
  // To its clients, a standby without its source is what a member without a leader is.
  if (!outage().empty())
    context_.calls().finish_if(
        [](const Call& call) { return api::is_watch(call.method().id) && call.require_leader(); },
        api::rpc_error(api::Error::kNoLeader));
  if (const std::vector<std::string> now = problems();
      now != running_->logged_problems && parts_.env.now_ns() >= running_->next_log_ns) {
    for (const std::string& problem : now)
      log_warn(parts_.env.runtime.log, "the standby needs attention", {{"reason", problem}});
    running_->logged_problems = now;
    running_->next_log_ns = parts_.env.now_ns() + 10 * kSecond;
  }
}

bool Standby::is_busy() const { return running_ && running_->leader && running_->leader->is_busy(); }

std::string Standby::outage() const { return running_ ? running_->forwarder.outage() : ""; }

std::vector<Alarms::Alarm> Standby::source_alarms() const {
  return running_ ? running_->view.alarms() : std::vector<Alarms::Alarm>();
}

std::optional<uint64_t> Standby::foreign_fence() const {
  return running_ ? running_->view.foreign_fence() : std::nullopt;
}

std::vector<std::string> Standby::problems() const {
  if (!running_) return {};
  std::vector<std::string> all = running_->view.problems();
  if (!parts_.state.standby.follows()) return all;
  const std::string cause = outage();
  if (!cause.empty()) all.insert(all.begin(), cause);
  std::map<std::string, uint64_t> foreign;
  if (running_->leader) {
    for (std::string& problem : running_->leader->problems(!cause.empty())) all.push_back(std::move(problem));
    foreign = running_->leader->source().foreign_urls();
  }
  if (const standby::SourceClient* source = running_->forwarder.source())
    foreign.insert(source->foreign_urls().begin(), source->foreign_urls().end());
  for (const auto& [url, cluster] : foreign)
    all.push_back(url + " is skipped, because it belongs to another cluster, " + api::to_hex(cluster) +
                  ". Correct --standby-of; if the source was restored, save a snapshot of the standby, which "
                  "may have later writes, and then restore it from one of the source");
  return all;
}

void Standby::close() {
  is_closed_ = true;
  context_.router().set_upstream(nullptr);
  running_.reset();
  // A proxied call has neither a connection nor a deadline to end it.
  context_.calls().finish_if([](const Call& call) { return api::is_standby(call.method().id); },
                             api::rpc_error(api::Error::kStopped));
}

void Standby::describe(wire::Arena& arena, api::StandbyResponse* out) const {
  const StandbyState& state = parts_.state.standby;
  out->role = name_of(state.role);
  out->cause = state.cause;
  for (const std::string& url : parts_.env.options.standby.urls) out->source_urls.push_back(arena, url);
  out->source_cluster_id = state.source_cluster;
  out->compared_revision = state.compared_revision;
  out->compared_unix_seconds = state.compared_unix_s;
  out->promoted_revision = state.promoted_revision;
  out->forced = state.forced;
  out->source_fenced = running_ && running_->view.is_fenced();
  out->source_seen_unix_seconds = running_ ? running_->view.seen_unix_s() : 0;
  for (const std::string& problem : problems()) out->problems.push_back(arena, arena.copy(problem));
  out->has_v2_keys = parts_.state.v2.nodes() != 0;
  if (!running_ || !state.is_standby()) return;
  out->source_revision = running_->forwarder.source_revision();
  out->lag_ms = running_->forwarder.lag_ns() / kMillisecond;
}

std::vector<std::string> Standby::why_no_leader() const {
  const StandbyState& state = parts_.state.standby;
  if (state.role == StandbyRole::kPrimary) return {};
  if (state.role == StandbyRole::kNone) return {"this cluster is not a standby"};
  if (state.role == StandbyRole::kBroken) return {standby_is_broken(state).text};
  if (!parts_.apply_queue->is_established_leader()) return {"the standby has no leader"};
  return {"the standby's leader, " + parts_.env.options.name + ", was started without --standby-of"};
}

void Standby::check(Checked done) {
  if (!running_ || !running_->leader) return done(why_no_leader());
  running_->leader->check(false, std::move(done));
}

void Standby::promote(const api::StandbyPromoteRequest& request, AskConsent ask_consent, Checked done) {
  if (!running_ || !running_->leader) return done(why_no_leader());
  // The source of a forced promotion is lost, and is sealed when it returns.
  if (request.force) return running_->leader->promote(request, std::move(ask_consent), std::move(done));
  running_->leader->promote(
      request, std::move(ask_consent), [this, done = std::move(done)](standby::Blockers blockers) mutable {
        running_->view.seal([done = std::move(done), blockers = std::move(blockers)]() mutable {
          done(std::move(blockers));
        });
      });
}

void Standby::write_metrics(telemetry::MetricsWriter* out) const {
  if (!running_) return;
  const StandbyState& state = parts_.state.standby;
  for (const StandbyRole role :
       {StandbyRole::kFollowing, StandbyRole::kFencing, StandbyRole::kPrimary, StandbyRole::kBroken})
    out->gauge("quorate_standby_role", "1 for the role of a cluster that began as a standby.",
               state.role == role, {{"role", name_of(role)}});
  out->gauge("quorate_standby_source_fenced",
             "1 if the source had a promotion's fence when it was last seen.", running_->view.is_fenced());
  out->gauge("quorate_standby_problems", "Findings that `quoratectl status` shows about the source.",
             problems().size());
  if (!state.is_standby()) return;
  const standby::Forwarder& forwarder = running_->forwarder;
  out->gauge("quorate_standby_lag_seconds", "Time since this member last had all of the source's revisions.",
             static_cast<double>(forwarder.lag_ns()) / kSecond);
  out->gauge("quorate_standby_lag_revisions", "Revisions that the source has reported and this member lacks.",
             std::max<int64_t>(forwarder.source_revision() - parts_.state.store().revision(), 0));
  out->gauge("quorate_standby_last_comparison_timestamp_seconds",
             "When the hashes of the standby and its source were last found equal.", state.compared_unix_s);
  out->counter("quorate_standby_forwarded_calls_total", "Clients' calls that were sent to the source.",
               forwarder.forwarded_calls());
}

}  // namespace quorate::server
