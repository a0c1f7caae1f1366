#include "quorate/offline.h"

#include <algorithm>

#include "auth/auth_store.h"
#include "auth/tokens.h"
#include "backup/save.h"
#include "server/disk/log_repair.h"
#include "server/disk/salvage/engine_copy.h"
#include "server/disk/salvage/replay.h"
#include "server/disk/stopped_member.h"
#include "server/state/applier.h"
#include "server/state/members_record.h"
#include "v2/store.h"

namespace quorate {
namespace {

using plugin::Code;
using plugin::Status;

class OfflineMember : server::StoppedMember {
 public:
  OfflineMember(const MigrateEnvironment& environment, const NodeOptions& options)
      : StoppedMember(environment, options) {}

  Status save(Salvage salvage, NewSha256 new_sha256, const std::function<void(std::string_view)>& output,
              SavedMember* out) {
    *out = {};
    mvcc::Store::Frozen frozen;
    Status status = salvage == Salvage::kNo ? load_whole() : load_intact_parts(&out->damage);
    if (status.ok()) status = freeze(&frozen);
    // An engine also stops writing when one of its own compactions meets the damage.
    if ((status.code() == Code::kCorruption || status.code() == Code::kIo) && !suspect_engine_.empty()) {
      if (loss_.cause.empty()) loss_.cause = status.text();
      status = load_intact_records(salvage, &out->damage);
      if (status.ok()) status = freeze(&frozen);
    }
    if (!status.ok()) return status;
    out->revision = store_->revision();
    out->last_term = log_.last.term.value;
    out->last_index = log_.last.index.value;
    out->loss = std::move(loss_);

    // Whoever restores the file chooses the members anew.
    backup::Saver saver(std::move(frozen), {}, new_sha256());
    for (std::string_view bytes; !saver.done(); output(bytes))
      if (Status s = saver.step(&bytes); !s.ok()) return s;
    output(saver.digest());
    return {};
  }

  Status defragment() {
    Status status = read_log();
    if (status.ok()) status = open_engine();
    if (!status.ok()) return status;
    bool done = false;
    store_->when_scrubbed([&] {
      store_->compact_engine([] { return true; },
                             [&](Status result) {
                               status = std::move(result);
                               done = true;
                             });
    });
    if (Status s = wait_until([&] { return done; }); !s.ok()) return s;
    return status;
  }

 private:
  Status load_whole() {
    if (Status s = read_log(); !s.ok()) return s;
    if (!log_.base.index)
      return {Code::kInvalid,
              "this member has not received its data from the others yet; use another member's directory. " +
                  std::string(server::kQuarantineHint)};
    const Status status = open_engine();
    return status.ok() ? apply_log(nullptr) : status;
  }

  // Arrives at a state that the member once had: the engine's, and then as much of the log as continues it.
  Status load_intact_parts(std::string* damage) {
    Status status = read_log(/*is_salvage=*/true);
    if (!status.ok() && status.code() != Code::kCorruption && status.code() != Code::kNotFound) return status;
    if (!status.ok()) *damage = status.text();
    const bool has_log = static_cast<bool>(log_.base.index);
    if (log_.corruption && log_.metadata.member) {
      status = server::check_own_log(*runtime_.files, directory_.member_directory(),
                                     directory_.wal_directory(), log_.metadata);
      if (!status.ok()) return status;
    }
    if (status = open_intact_engine(has_log); !status.ok()) return status;
    if (status = continue_with_log(damage); !status.ok() || log_.last.index) return status;
    suspect_engine_.clear();
    return nothing_to_salvage("the engine is empty, and " + *damage);
  }

  // Drops the log if it does not continue the engine's state.
  Status continue_with_log(std::string* damage) {
    const Status status =
        loss_.is_end_unknown
            ? Status(Code::kCorruption, "the engine's state record is lost, so the log cannot be applied")
        : log_.base.index ? server::check_log_continues_state(log_, recovered_)
                          : Status(Code::kCorruption, "the log holds no data");
    if (status.ok()) return apply_log(damage);
    if (damage->empty()) *damage = status.text();
    log_.last = {recovered_.applied, recovered_.applied_term};
    log_.entries.clear();
    return loss_.has_holes() ? apply_log(damage) : Status();
  }

  // Arrives at a state that may have holes, which loss_ describes.
  Status load_intact_records(Salvage salvage, std::string* damage) {
    retire(std::move(store_));
    const std::string from = directory_.path(suspect_engine_);
    std::string name;
    Status status = directory_.new_engine_directory(server::DataDir::engine_of(suspect_engine_), &name);
    if (!status.ok()) return status;
    status = server::salvage::copy_intact_records(engine_, from, directory_.path(name),
                                                  static_cast<int64_t>(log_.last.index.value), &loss_);
    if (status.code() == Code::kCorruption || status.code() == Code::kNotFound)
      return nothing_to_salvage("the engine in " + from + ": " + status.text());
    if (status.ok() && loss_.is_auth_in_doubt && salvage != Salvage::kAcceptingAuthLoss)
      return {Code::kCorruption,
              "the records of users and roles may be damaged, so a snapshot could have authentication turned "
              "off, or wrong permissions; use another member or a backup, or add --accept-auth-loss"};
    if (status.ok()) status = directory_.remove_others(name);  // makes space for the snapshot
    recovered_ = {};
    if (status.ok()) status = open_store(engine_, name, &recovered_);
    return status.ok() ? continue_with_log(damage) : status;
  }

  Status freeze(mvcc::Store::Frozen* frozen) {
    Status status;
    bool done = false;
    store_->freeze([&](const Status& result, mvcc::Store::Frozen state) {
      status = result;
      *frozen = std::move(state);
      done = true;
    });
    if (Status s = wait_until([&] { return done; }); !s.ok()) return s;
    return status;
  }

  Status open_intact_engine(bool has_log) {
    Status status;
    std::vector<std::string> names =
        server::list_names(*runtime_.files, directory_.member_directory(), &status);
    std::erase_if(names, [](const std::string& name) { return !server::DataDir::is_engine(name); });
    if (!status.ok()) return status;
    if (names.size() > 1 && std::ranges::count(names, log_.base.directory) == 0)
      return {Code::kInvalid, "the log does not say whether " + names[0] + " or " + names[1] +
                                  " is in use; move one of them out of " + directory_.member_directory()};
    std::string name = names.size() == 1 ? names[0] : log_.base.directory;
    if (name.empty()) return nothing_to_salvage("there is neither an engine nor a log");
    const std::string engine(server::DataDir::engine_of(name));
    if (status = env_.load(engine, &engine_); !status.ok()) return status;
    if (!names.empty() && (engine_.capabilities & plugin::kCapVolatile) == 0) suspect_engine_ = name;
    status =
        names.empty() ? Status(Code::kNotFound, "it is missing") : open_store(engine_, name, &recovered_);
    if (status.code() != Code::kCorruption && status.code() != Code::kNotFound) return status;
    // A log that reaches back to the beginning needs no engine.
    recovered_ = {};
    if (!has_log || !server::check_log_continues_state(log_, recovered_).ok()) {
      loss_.cause = status.text();
      return nothing_to_salvage("the engine in " + directory_.path(name) + ": " + status.text());
    }
    suspect_engine_.clear();
    status = directory_.new_engine_directory(engine, &name);
    return status.ok() ? open_store(engine_, name, &recovered_) : status;
  }

  Status nothing_to_salvage(const std::string& why) const {
    return {Code::kCorruption, "no state can be salvaged from " + options_.data_directory + ": " + why +
                                   "; use another member, or a backup"};
  }

  // A running member would wait for its engine to recover. After an error no callback comes.
  Status wait_until(const std::function<bool()>& is_done) {
    while (!is_done() && store_->engine_state() == mvcc::EngineState::kHealthy) env_.turn();
    if (is_done()) return {};
    retire(std::move(store_));
    return {Code::kIo,
            "the engine cannot write to " + options_.data_directory + "; check the disk and its free space"};
  }

  // `damage` is used only if the state has holes.
  Status apply_log(std::string* damage) {
    constexpr uint64_t kMaxUnsyncedBytes = 64 << 20;
    lease::Lessor lessor(1);
    server::Alarms alarms;
    server::Membership membership;
    auth::AuthStore auth;
    auth::TokenTable tokens(options_.auth_token_ttl_ns);
    v2::Store v2;
    server::StandbyState standby;
    if (log_.base.index && !server::decode_members(log_.base.members, &membership))
      return {Code::kCorruption, "the member list in the write-ahead log is malformed"};
    server::Applier applier({*store_, lessor, alarms, membership, auth, tokens, v2, standby},
                            options_.apply_slice_keys);
    Status status = applier.restore(recovered_, 0);
    store_->collect_events(false);
    for (const raft::Entry& entry : log_.entries) {
      if (entry.index <= std::max(recovered_.applied, log_.base.index)) continue;
      if (loss_.has_holes() && entry.type == raft::EntryType::kNormal &&
          !server::salvage::note_uncertain_keys(entry.data, *store_, &loss_)) {
        *damage = "a standby's log cannot be applied to an incomplete state";
        log_.last = {store_->applied(), store_->state().applied_term};
        break;
      }
      if (status.ok()) status = apply(applier, entry);
      while (status.ok() && store_->retained_bytes() > kMaxUnsyncedBytes &&
             store_->engine_state() == mvcc::EngineState::kHealthy)
        env_.turn();
    }
    if (status.ok() && loss_.has_holes()) {
      server::salvage::finish_replay(*store_, lessor, recovered_.revision, &loss_);
      loss_.is_auth_enabled = auth.enabled();
    }
    return status;
  }

  Status apply(server::Applier& applier, const raft::Entry& entry) {
    using Progress = server::Applier::Progress;
    server::Outcome outcome;
    if (entry.type == raft::EntryType::kNoOp) applier.apply_nothing(entry.index, entry.term);
    if (entry.type == raft::EntryType::kConfChange) applier.apply_change(entry, nullptr, &outcome);
    if (entry.type != raft::EntryType::kNormal) return {};
    server::Applier::Needs needs = applier.needs(entry.data);
    for (; !needs.records.empty(); needs = applier.needs(entry.data))
      if (Status s = resolve(applier, needs.records); !s.ok()) return s;
    if (!needs.slices)
      return applier.apply(entry.index, entry.term, entry.data, false, 0, &outcome), Status();
    while (true) {
      while (store_->must_pause_parts()) env_.turn();
      const Progress progress =
          applier.apply_slice(entry.index, entry.term, entry.data, false, &outcome, [](auto) {});
      if (progress == Progress::kDone) return {};
      if (Status s = progress == Progress::kRecords ? resolve(applier, applier.wanted()) : Status(); !s.ok())
        return s;
    }
  }

  Status resolve(server::Applier& applier, const std::vector<mvcc::KeyVersion>& versions) {
    Status status;
    bool done = false;
    store_->fetch(versions, [&](const mvcc::Store::Fetched& fetched) {
      done = true;
      for (size_t i = 0; i < versions.size() && status.ok(); ++i)
        if (fetched.error != mvcc::ReadError::kNone || !applier.resolve(versions[i], fetched.records[i]))
          status = {Code::kCorruption, "a record that the log needs cannot be read: " + fetched.text};
    });
    wait_for(done);
    return status;
  }

  std::string suspect_engine_;  // the directory whose records a salvage can fall back on
  SalvageLoss loss_;
};

}  // namespace

Status save_copied_member(const MigrateEnvironment& environment, const NodeOptions& copy, Salvage salvage,
                          NewSha256 new_sha256, const std::function<void(std::string_view)>& output,
                          SavedMember* out) {
  return OfflineMember(environment, copy).save(salvage, new_sha256, output, out);
}

Status defragment_member(const MigrateEnvironment& environment, const NodeOptions& options) {
  return OfflineMember(environment, options).defragment();
}

}  // namespace quorate
