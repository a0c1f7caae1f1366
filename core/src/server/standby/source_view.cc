#include "server/standby/source_view.h"

#include "api/ids.h"
#include "telemetry/log.h"

namespace quorate::server::standby {
namespace {

constexpr std::string_view kForeignNote = "foreign ", kUnfencedNote = "unfenced";

}  // namespace

std::string describe_foreign_fence(uint64_t fence) {
  return "the source has a CORRUPT alarm for " + api::to_hex(fence) +
         ", so another standby was promoted or the source's data is damaged";
}

SourceView::SourceView(const MemberEnv& env, const ReplicatedState& state)
    : env_(env), state_(state), path_(env.data_dir.path("source-fence")), scope_(env.runtime.executor) {
  if (!read_file(*env.runtime.files, path_, 64, &saved_).ok()) saved_.clear();
  was_unfenced_ = saved_ == kUnfencedNote;
  if (saved_.starts_with(kForeignNote))
    foreign_fence_ = std::strtoull(&saved_[kForeignNote.size()], nullptr, 16);
}

void SourceView::read(SourceClient& source, SourceClient::Done<int64_t> done) {
  read_state(source, [this, before = state(), applied = state_.store().revision(), done = std::move(done)](
                         const api::RpcError& error, const SourceState& found) mutable {
    is_reachable_ = error.ok();
    awaits_seal_ = false;
    has_later_writes_ = before.role == StandbyRole::kPrimary && !before.forced && error.ok() &&
                        found.revision > before.promoted_revision;
    // A source that was wiped says nothing about the fence that it had.
    if (error.ok() && (found.revision >= applied || !before.follows())) note(before, found.alarms);
    done(error, found.revision);
  });
}

void SourceView::note(const StandbyState& before, const std::vector<Alarms::Alarm>& alarms) {
  seen_unix_s_ = env_.runtime.executor->clock().unix_ns() / kSecond;
  no_space_.clear();
  foreign_fence_.reset();
  bool has_own_fence = false;
  for (const Alarms::Alarm& alarm : alarms) {
    if (alarm == Alarms::kSeal) continue;
    // This member may not have applied the attempt yet.
    const bool is_own = alarm.member - before.fence_base <= UINT32_MAX;
    if (alarm.type == api::AlarmType::kNoSpace)
      no_space_.push_back(alarm);
    else if (is_own)
      has_own_fence = true;
    else
      foreign_fence_ = alarm.member;
  }
  const bool is_primary = before.role == StandbyRole::kPrimary;
  const auto has = [&alarms](const Alarms::Alarm& alarm) { return std::ranges::count(alarms, alarm) != 0; };
  awaits_seal_ = is_primary && !has(Alarms::kSeal) && has({before.fence(), api::AlarmType::kCorrupt});
  // `etcdctl alarm disarm` lifts the fence that says whose seal it is. The seal then stands for it.
  if (has(Alarms::kSeal) && !has_own_fence && !foreign_fence_) {
    has_own_fence = is_primary;
    if (!is_primary) foreign_fence_ = api::kSealId;
  }
  if (before.role != StandbyRole::kFencing) lifted_attempts_ = has_own_fence ? 0 : before.attempts;
  if (before.source_fenced) was_unfenced_ = !has_own_fence && !foreign_fence_;
  save();
}

void SourceView::save() {
  const std::string text = foreign_fence_ ? std::string(kForeignNote) + api::to_hex(*foreign_fence_)
                                          : std::string(was_unfenced_ ? kUnfencedNote : "");
  if (text == saved_ || std::exchange(is_saving_, true)) return;
  const auto status = std::make_shared<plugin::Status>();
  env_.runtime.executor->offload(
      Lane::kBulk,
      [files = env_.runtime.files, path = path_, text, status] {
        *status = replace_file(*files, path, [&](const std::string&, File& file) {
          return file.append({text.data(), text.size()});
        });
      },
      scope_.guard([this, text, status] {
        if (status->ok())
          saved_ = text;
        else
          log_warn(env_.runtime.log, "cannot note the source's fence; retrying", {{"error", status->text()}});
        scope_.after(status->ok() ? 0 : 10 * kSecond, [this] {
          is_saving_ = false;
          save();
        });
      }));
}

bool SourceView::can_look() const {
  return !state().follows() && state().attempts != 0 && state().source_cluster != 0 &&
         env_.can_reach_source();
}

void SourceView::tick() {
  if (!can_look() || env_.now_ns() < next_read_ns_) return;
  if (!source_)
    source_ = std::make_unique<SourceClient>(env_.runtime.executor, env_.host.source, env_.options.standby,
                                             state().source_cluster);
  source_->skips_standbys = true;  // the old site may have been seeded from this cluster
  next_read_ns_ = UINT64_MAX;
  read(*source_, [this](const api::RpcError&, int64_t) {
    // If this cluster has been fenced in turn, its old source may be the new primary.
    if (!awaits_seal_ || !source_->is_quorate() || state_.alarms.active(api::AlarmType::kCorrupt))
      return on_looked();
    set_fence(*source_, api::kSealId, true, [this](const api::RpcError& error) {
      if (error.ok())
        log_info(env_.runtime.log, "sealed the old source; it refuses linearizable reads and renewals");
      on_looked();
    });
  });
}

void SourceView::on_looked() {
  next_read_ns_ = env_.now_ns() + kSecond;
  for (Task& done : std::exchange(seal_waiters_, {})) done();
}

void SourceView::seal(Task done) {
  if (state().role != StandbyRole::kPrimary || !can_look()) return done();
  seal_waiters_.push_back(std::move(done));
  if (next_read_ns_ != UINT64_MAX) next_read_ns_ = 0;
  tick();
}

std::vector<Alarms::Alarm> SourceView::alarms() const {
  if (!state().follows()) return {};
  std::vector<Alarms::Alarm> all = no_space_;
  if (foreign_fence_) all.push_back({*foreign_fence_, api::AlarmType::kCorrupt});
  return all;
}

std::string SourceView::leftover_fence() const {
  if (!state().is_standby() || state().role == StandbyRole::kFencing ||
      lifted_attempts_ == state().attempts || foreign_fence_)
    return {};
  return "the fence of an aborted promotion may still be up, and the source then refuses all writes. The "
         "standby lifts it once it reaches the source. "
         "To do it yourself, check that `standby status` does not show the role primary and that `alarm "
         "list` on the source shows only memberID:" +
         std::to_string(state().fence()) + ", and run `quoratectl alarm disarm --fence` there";
}

std::vector<std::string> SourceView::problems() const {
  std::vector<std::string> all;
  if (std::string leftover = leftover_fence(); !leftover.empty()) all.push_back(std::move(leftover));
  if (state().follows() && !no_space_.empty() && !foreign_fence_)
    all.emplace_back(
        "the source has a NOSPACE alarm, so only reads and deletes work. On the source, compact and "
        "defragment or raise --quota-backend-bytes, and then disarm the alarm there");
  // A primary that was fenced in its turn is no second one.
  if (state().role != StandbyRole::kPrimary || !state_.alarms.get(api::AlarmType::kCorrupt).empty())
    return all;
  if (!is_reachable_ && source_ && !source_->foreign_urls().empty() &&
      env_.now_ns() < source_->refused_ns() + 10 * kSecond)
    all.push_back("another cluster serves at the old source's URL " + source_->foreign_urls().begin()->first +
                  ", and is not fenced. Stop it, or if that is intended, remove the --standby-* flags");
  if (!is_reachable_) return all;
  // On etcd 3.5, a later NOSPACE alarm lets deletes through the fence.
  if (has_later_writes_ && !was_unfenced_)
    all.emplace_back(
        "the old source has accepted writes since the promotion, which this cluster lacks. Stop it");
  if (was_unfenced_)
    all.emplace_back(
        "the old source is running and its fence is gone, so two clusters accept writes. Stop the source");
  if (foreign_fence_ && state().forced)
    all.push_back(describe_foreign_fence(*foreign_fence_) + ". Make sure that only one primary runs");
  return all;
}

}  // namespace quorate::server::standby
