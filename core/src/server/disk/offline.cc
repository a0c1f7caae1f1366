#include "quorate/offline.h"

#include "auth/auth_store.h"
#include "auth/tokens.h"
#include "backup/save.h"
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

  Status save(NewSha256 new_sha256, const std::function<void(std::string_view)>& output, SavedMember* out) {
    if (Status s = open_log(); !s.ok()) return s;
    if (!log_.base.index)
      return {Code::kInvalid,
              "this member has not received its data from the others yet; use another member's directory"};
    Status status = open_engine();
    if (status.ok()) status = apply_log();
    if (!status.ok()) return status;
    *out = {store_->revision(), log_.last.term.value, log_.last.index.value};

    mvcc::Store::Frozen frozen;
    bool done = false;
    store_->freeze(
        [&](const Status& result, mvcc::Store::Frozen state) {
          status = result;
          frozen = std::move(state);
          done = true;
        },
        {});
    if (Status s = wait_until([&] { return done; }); !s.ok()) return s;
    if (!status.ok()) return status;
    // Whoever restores the file chooses the members anew.
    backup::Saver saver(std::move(frozen), {}, new_sha256());
    for (std::string_view bytes; !saver.done(); output(bytes))
      if (Status s = saver.step(&bytes); !s.ok()) return s;
    output(saver.digest());
    return {};
  }

  Status defragment() {
    Status status = open_log();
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
  // A running member would wait for its engine to recover. After an error no callback comes.
  Status wait_until(const std::function<bool()>& is_done) {
    while (!is_done() && store_->engine_state() == mvcc::EngineState::kHealthy) env_.turn();
    if (is_done()) return {};
    retire(std::move(store_));
    return {Code::kIo,
            "the engine cannot write to " + options_.data_directory + "; check the disk and its free space"};
  }

  Status apply_log() {
    constexpr uint64_t kMaxUnsyncedBytes = 64 << 20;
    lease::Lessor lessor(1);
    server::Alarms alarms;
    server::Membership membership;
    auth::AuthStore auth;
    auth::TokenTable tokens(options_.auth_token_ttl_ns);
    v2::Store v2;
    server::StandbyState standby;
    if (!server::decode_members(log_.base.members, &membership))
      return {Code::kCorruption, "the member list in the write-ahead log is malformed"};
    server::Applier applier({*store_, lessor, alarms, membership, auth, tokens, v2, standby},
                            options_.apply_slice_keys);
    Status status = applier.restore(recovered_, 0);
    store_->collect_events(false);
    for (const raft::Entry& entry : log_.entries) {
      if (entry.index <= std::max(recovered_.applied, log_.base.index)) continue;
      if (status.ok()) status = apply(applier, entry);
      while (status.ok() && store_->retained_bytes() > kMaxUnsyncedBytes &&
             store_->engine_state() == mvcc::EngineState::kHealthy)
        env_.turn();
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
};

}  // namespace

Status save_copied_member(const MigrateEnvironment& environment, const NodeOptions& copy,
                          NewSha256 new_sha256, const std::function<void(std::string_view)>& output,
                          SavedMember* out) {
  return OfflineMember(environment, copy).save(new_sha256, output, out);
}

Status defragment_member(const MigrateEnvironment& environment, const NodeOptions& options) {
  return OfflineMember(environment, options).defragment();
}

}  // namespace quorate
