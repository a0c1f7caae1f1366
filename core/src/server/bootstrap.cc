#include "server/bootstrap.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/disk/force_marker.h"
#include "server/disk/member_check.h"
#include "server/replication/cluster.h"
#include "server/root_setup.h"
#include "server/state/members_record.h"
#include "telemetry/log.h"

namespace quorate::server {

using plugin::Code;
using plugin::Status;

namespace {

// As in etcd, the founding members' entries lie before the base, and the first election is for term 2.
wal::Base founding_base(const Membership& founders) {
  return {.index = Index(founders.members().size()), .term = Term(1), .members = encode_members(founders)};
}

}  // namespace

Status Bootstrap::open() {
  const NodeOptions& options = env_.options;
  if (Status s = env_.data_dir.open(files(), options.data_directory, options.wal_directory); !s.ok())
    return s;
  const ForceMarker marker(files(), env_.data_dir);
  if (Status s = options.force_new_cluster ? Status() : marker.remove(); !s.ok()) return s;
  LogNote note;
  Status status = read_note(files(), env_.data_dir.path(kNewLog), &note);
  if (status.code() != Code::kNotFound) {
    if (!status.ok()) return status;
    if (status = renew_log(note); !status.ok()) return status;
  }
  status = open_existing();
  if (status.ok() && !warn_if_peer_urls_differ()) warn_if_initial_cluster_differs();
  if (status.code() != Code::kNotFound) return status;
  status = replace_lost_log();
  if (status.ok()) return open_existing();
  if (status.code() != Code::kNotFound) return status;
  // A new member has no data to continue with. Forced, it would serve an empty store under its cluster's id.
  if (Status s = options.force_new_cluster ? marker.write(Index(), {}) : Status(); !s.ok()) return s;
  if (Status s = save_root_setup(env_, !options.join_existing); !s.ok()) return s;
  if (options.join_existing) {
    if (env_.host.dialer == nullptr)
      return Status(Code::kUnsupported, "a running cluster cannot be joined without a peer transport");
    status_.begin_join();
    return {};
  }
  if (status = found_cluster(); !status.ok()) return status;
  return open_existing();
}

// ---- A new member

// Writes the first Base. From then on the data directory decides.
Status Bootstrap::found_cluster() {
  state_.membership = founding_members(env_.options);
  if (state_.membership.self == 0)
    return Status(Code::kInvalid, "--initial-cluster does not contain --name " + env_.options.name);
  return create_log(founding_base(state_.membership), new_metadata(), Term(1));
}

// Such a founder has only asked another one for the members. It keeps its term and its vote.
Status Bootstrap::found_with_log(wal::Recovered* log, wal::Batch* records) {
  log_info(env_.runtime.log, "this member has joined a cluster that has not formed, and now founds it");
  records->base = founding_base(founding_members(env_.options));
  records->base->directory = log->base.directory;
  log->base = *records->base;
  log->start = log->last = log->base.position();
  log->hard_state.term = std::max(log->hard_state.term, log->base.term);
  records->hard_state = log->hard_state;
  return save_root_setup(env_, true);
}

wal::Metadata Bootstrap::new_metadata() const {
  wal::Metadata metadata{.cluster = ClusterId(state_.membership.cluster_id),
                         .member = MemberId(state_.membership.self)};
  metadata.node_id.resize(16);
  env_.runtime.random->fill(metadata.node_id.data(), metadata.node_id.size());
  return metadata;
}

Status Bootstrap::create_log(wal::Base base, const wal::Metadata& metadata, Term term) {
  if (Status s = env_.data_dir.new_engine_directory(env_.options.engine_name, &base.directory); !s.ok())
    return s;
  std::unique_ptr<wal::Wal> created;
  return wal::Wal::create(env_.runtime, env_.wal_options(), metadata, base, {term, MemberId()}, &created);
}

void Bootstrap::join(UniqueFunction<void(const Status&)> done) {
  if (!must_be_silent_.empty()) return check_silence(std::move(done));
  std::vector<std::vector<std::string>> others;
  for (const auto& [name, urls] : env_.options.initial_cluster) {
    if (name != env_.options.name) others.push_back(urls);
  }
  // No client is served yet, so the loop may wait for the disk. The log begins empty: the leader sends a
  // snapshot first, and with it the voters.
  auto joined = [this, done = std::move(done)](Status status, Membership membership) mutable {
    if (status_.is_halted()) return;
    if (status.ok()) {
      state_.membership = std::move(membership);
      status = create_log({.members = encode_members(state_.membership)}, new_metadata(), Term());
    }
    done(status.ok() ? open_existing() : status);
  };
  joiner_ = std::make_unique<Joiner>(env_.runtime, *env_.host.dialer, std::move(others),
                                     own_peer_urls(env_.options), std::move(joined));
}

// ---- An existing member

// not_found: there is no log.
Status Bootstrap::open_existing() {
  const DataDir& directory = env_.data_dir;
  wal::Recovered log;
  wal::Wal::Opener open_log;
  Status status = read_checked_log(env_.runtime, directory, env_.wal_options(), &log, &open_log);
  NewLog new_log;
  if (log.corruption) {
    status = rules().on_damaged_log(status, log, &new_log);
    if (status.ok()) status = begin_new_log(new_log);
    if (status.ok()) status = read_checked_log(env_.runtime, directory, env_.wal_options(), &log, &open_log);
  }
  if (!status.ok()) return status;
  // When a majority is lost, operators find the member with the longest log by this line.
  log_info(env_.runtime.log, "the write-ahead log was read",
           {{"last-term", log.last.term}, {"last-index", log.last.index}});

  if (status = decide_force(log); !status.ok()) return status;
  if (!must_be_silent_.empty()) {
    status_.begin_join();
    return {};
  }
  wal::Batch founding;
  if (rules().founds_with(log)) {
    if (status = found_with_log(&log, &founding); !status.ok()) return status;
  } else if (has_joined_unformed_cluster(log)) {
    log_warn(env_.runtime.log, "this member joins a cluster of which no member has served yet",
             {{"action", kStartFoundersAsNew}});
  }
  mvcc::Recovered recovered;
  status = open_store(log, &recovered);
  if (!status.ok() && (recovered.applied > log.last.index || rules().has_newer_engine(status, log))) {
    open_log = nullptr;
    status = rules().on_older_log(status, log, &new_log);
    if (status.ok()) status = begin_new_log(new_log);
    return status.ok() ? open_existing() : status;
  }
  if (!status.ok()) status = replace_state(status, log, &recovered);
  std::unique_ptr<wal::Wal> wal;
  if (status.ok()) status = open_log(&wal);
  storage_.wal = std::move(wal);
  // The log writes nothing later without these records, and after a crash the next start writes them again.
  if (status.ok() && founding.base) storage_.wal->append(std::move(founding), {});
  if (status.ok()) status = restore(std::move(log), recovered);
  if (status.ok()) refresh_identity();
  return status;
}

Status Bootstrap::open_store(const wal::Recovered& log, mvcc::Recovered* recovered) {
  const NodeOptions& options = env_.options;
  const std::string engine(DataDir::engine_of(log.base.directory));
  if (Status s = rules().check_engine(engine); !s.ok()) return s;
  std::unique_ptr<mvcc::Store>* const opened = state_.prepare_store(log.base.directory);
  const auto open = [&](const std::string& path, const mvcc::StoreOptions& store) {
    return mvcc::Store::open(env_.runtime, env_.host.engine, path, options.engine_options, store,
                             store_events_(), opened, recovered);
  };
  mvcc::StoreOptions store = env_.store_options();
  if (forces_) {  // the member is ready only when the engine has synced the removals
    store.sync_entries = 1;
    store.sync_pause_ns = 0;
  }
  return open_checked_store(files(), env_.data_dir, log, store, open);
}

// Rebuilds the replicated state and the Raft core from what was recovered.
Status Bootstrap::restore(wal::Recovered log, const mvcc::Recovered& recovered) {
  Membership& membership = state_.membership;
  membership = Membership();
  membership.cluster_id = log.metadata.cluster.value;
  membership.self = log.metadata.member.value;
  // The engine's member records go on top of the base's. Without an engine the log's latest list counts.
  const bool state_lost = status_.is_rebuilding();
  if (!decode_members(state_lost ? members_in(log) : log.base.members, &membership))
    return Status(Code::kCorruption, "the member list in the write-ahead log is malformed");
  if (membership.members().size() != 1 && env_.host.dialer == nullptr)
    return Status(Code::kUnsupported, "a cluster of several members needs a peer transport");
  storage_.metadata = log.metadata;
  if (Status s = state_.load(log.base.members, recovered, env_.now_ns()); !s.ok()) return s;
  if (forces_) {
    if (Status s = force_new_cluster(&log); !s.ok()) return s;
  }
  storage_.ids = std::make_unique<api::IdGenerator>(MemberId(membership.self),
                                                    env_.runtime.executor->clock().unix_ns() / 1'000'000);
  restore_raft(std::move(log), recovered);
  return {};
}

void Bootstrap::restore_raft(wal::Recovered log, const mvcc::Recovered& recovered) {
  const NodeOptions& options = env_.options;
  const Membership& membership = state_.membership;
  const bool state_lost = status_.is_rebuilding();
  raft::Options raft_options =
      raft::options_for_timers(Cluster::kTickMs, static_cast<uint32_t>(options.heartbeat_ms),
                               static_cast<uint32_t>(options.election_ms));
  raft_options.id = MemberId(membership.self);
  raft_options.pre_vote = options.pre_vote;
  env_.runtime.random->fill(&raft_options.seed, sizeof raft_options.seed);
  const Index applied = state_lost ? log.start.index : std::max(recovered.applied, log.base.index);
  const bool replays_auth_changes =
      std::any_of(log.entries.begin(), log.entries.end(), [&](const raft::Entry& entry) {
        if (entry.index <= applied || entry.type != raft::EntryType::kNormal) return false;
        const std::optional<EntryView> view = decode_entry(entry.data);
        return view && view->kind == EntryKind::kAuthChange;
      });
  if (replays_auth_changes) status_.begin_auth_replay();
  raft::Restored restored{.hard_state = log.hard_state,
                          .base = {log.start.index, log.start.term},
                          .entries = std::move(log.entries),
                          .applied = applied,
                          // A joining member learns the voters from the leader's snapshot.
                          .config = applied == Index(0) ? raft::Config() : config_of(membership),
                          // A removed member is not there to confirm that its removal is committed.
                          .commit = index_of_change(log.members),
                          .state_lost = state_lost};
  storage_.raft = std::make_unique<raft::RaftCore>(raft_options, std::move(restored));
}

Status Bootstrap::decide_force(const wal::Recovered& log) {
  if (!env_.options.force_new_cluster) return {};
  ForceDecision decision;
  if (Status s = ForceMarker(files(), env_.data_dir).decide(log, membership_in(log), &decision); !s.ok())
    return s;
  if (!decision.if_silent.empty() && !were_silent_.has_value() && env_.host.dialer != nullptr) {
    must_be_silent_ = std::move(decision.if_silent);
    return {};
  }
  forces_ = decision.obeys && (decision.if_silent.empty() || were_silent_.value_or(false));
  if (forces_) return {};
  log_warn(env_.runtime.log,
           "--force-new-cluster is ignored, because it was already set before the current members were added",
           {{"action",
             "remove the flag. If the majority is lost for good, start this member once without the flag, "
             "and then with it"}});
  return {};
}

void Bootstrap::check_silence(UniqueFunction<void(const Status&)> done) {
  std::vector<std::string> urls;
  for (const MemberInfo& member : must_be_silent_)
    urls.insert(urls.end(), member.peer_urls.begin(), member.peer_urls.end());
  log_warn(env_.runtime.log,
           "--force-new-cluster was already set before the current members were added; it is obeyed only if "
           "they are silent for 5 s",
           {{"peer-urls", urls}});
  // No client is served yet, so the loop may wait for the disk.
  auto checked = [this, done = std::move(done)](bool is_silent) mutable {
    if (status_.is_halted()) return;
    were_silent_ = is_silent;
    const Status status = open_existing();
    if (status.ok()) (void)warn_if_peer_urls_differ();
    done(status);
  };
  silence_check_ = std::make_unique<SilenceCheck>(*env_.runtime.executor, *env_.host.dialer,
                                                  std::exchange(must_be_silent_, {}), std::move(checked));
}

void Bootstrap::remember_force(const wal::Recovered& log) const {
  std::vector<uint64_t> ids;
  for (const Membership& members : {membership_in(log), state_.membership}) {
    for (const auto& [id, info] : members.members()) ids.push_back(id);
  }
  // A full disk must not prevent the start.
  if (Status s = ForceMarker(files(), env_.data_dir).write(log.last.index, ids); !s.ok())
    log_error(env_.runtime.log,
              "cannot record the use of --force-new-cluster; remove the flag before you add members",
              {{"error", s.text()}});
}

// Continues as the only member. Membership changes that the engine does not hold yet are skipped; the first
// entry that this member proposes as leader removes the others for good.
Status Bootstrap::force_new_cluster(wal::Recovered* log) {
  Membership& membership = state_.membership;
  if (Status s = OpenRules::check_force(*log, membership); !s.ok()) return s;
  if (env_.options.force_bump > static_cast<uint64_t>(mvcc::State::kMaxRevision / 4))
    return Status(Code::kInvalid, "--bump-revision is too large; the default is 1000000000");
  const bool may_lack_revisions =
      !state_.standby.is_standby() && peers_may_be_majority(*log, membership_in(*log));
  if (may_lack_revisions) result_.bump = env_.options.force_bump;
  remember_force(*log);
  MemberInfo self = *membership.find(membership.self);
  for (const auto& [id, info] : membership.members()) {
    if (id != membership.self) result_.dropped_members.set(info);
  }
  result_.shared_log = log->entries.empty()
                           ? peer::Promised{log->base.term, log->base.index}
                           : peer::Promised{log->entries.back().term, log->entries.back().index};
  for (const auto& [id, info] : result_.dropped_members.members()) membership.remove(id, result_.shared_log);
  self.is_learner = false;
  membership.set(std::move(self));
  for (raft::Entry& entry : log->entries) {
    if (entry.type == raft::EntryType::kConfChange)
      entry = {entry.term, entry.index, raft::EntryType::kNoOp, {}};
  }
  log_warn(env_.runtime.log,
           "--force-new-cluster: continuing as a single-member cluster; all other members are removed "
           "permanently");
  if (!may_lack_revisions || result_.dropped_members.members().empty()) return {};
  log_warn(env_.runtime.log,
           result_.bump != 0
               ? "the removed members may have given out later revisions, so the revision is raised and the "
                 "history is compacted. --bump-revision=0 would have kept both"
               : "the removed members may have given out later revisions. With --bump-revision=0 those are "
                 "used again, so restart all clients that watch or cache",
           {{"bump-revision", result_.bump}});
  return {};
}

bool Bootstrap::warn_if_peer_urls_differ() const {
  const MemberInfo* self = state_.membership.find(state_.membership.self);
  const std::vector<std::string>& given = env_.options.peer_urls;
  // A restart may leave the flag at its default.
  if (self == nullptr || state_.membership.members().size() < 2 || given.empty() ||
      given.front() == "http://localhost:2380" || std::ranges::is_permutation(given, self->peer_urls))
    return false;
  std::string action =
      "none if the stored URLs are right. Otherwise keep the data, and run `quoratectl member update " +
      api::to_hex(self->id) + " --peer-urls=";
  for (const std::string& url : given) action.append(url).append(&url == &given.back() ? "`" : ",");
  action +=
      ". That needs a leader: if there is none, restore the old flags, and change one member at a time. For "
      "https, see docs/operate/tls.md";
  log_warn(env_.runtime.log,
           "--initial-advertise-peer-urls is ignored because the data directory is initialized; the other "
           "members use the stored URLs",
           {{"stored-peer-urls", self->peer_urls}, {"action", action}});
  return true;
}

void Bootstrap::warn_if_initial_cluster_differs() const {
  const NodeOptions& options = env_.options;
  // Without the flag, the list holds only this member.
  if (options.initial_cluster.size() < 2 || options.force_new_cluster) return;
  std::set<std::string> given, stored;
  for (const auto& [name, urls] : options.initial_cluster) given.insert(urls.begin(), urls.end());
  for (const auto& [id, info] : state_.membership.members())
    stored.insert(info.peer_urls.begin(), info.peer_urls.end());
  if (given == stored) return;
  log_warn(env_.runtime.log,
           "--initial-cluster is ignored because the data directory is initialized, and it differs from the "
           "stored members",
           {{"initial-cluster-peer-urls", std::vector(given.begin(), given.end())},
            {"stored-peer-urls", std::vector(stored.begin(), stored.end())},
            {"action",
             "none if the members were changed with `quoratectl member`. Otherwise keep the data: change "
             "peer URLs with `quoratectl member update`, and add members with `quoratectl member add`"}});
}

// ---- Replacing what is damaged or lost

// not_found: the directory has no member's data.
Status Bootstrap::replace_lost_log() {
  NewLog new_log;
  const Status status = rules().on_lost_log(&new_log);
  if (status.code() == Code::kCorruption) env_.data_dir.leave_as_found();
  return status.ok() ? begin_new_log(new_log) : status;
}

Status Bootstrap::begin_new_log(const NewLog& new_log) {
  const auto& [why, note] = new_log;
  log_error(env_.runtime.log,
            why +
                "; starting a new log and recovering from the other members. The old "
                "files (*.damaged) are kept until that is done. If the others are lost, stop this member: " +
                kSalvageHint);
  if (Status s = write_note(files(), env_.data_dir.path(kNewLog), note); !s.ok()) return s;
  return renew_log(note);
}

Status Bootstrap::renew_log(const LogNote& note) {
  const DataDir& data_dir = env_.data_dir;
  storage_.wal.reset();
  if (Status s = put_aside(files(), data_dir.member_directory(), data_dir.wal_directory()); !s.ok()) return s;
  wal::Metadata metadata = note.metadata;
  metadata.config = std::string(kRelearns);
  if (Status s = create_log({.members = note.members}, metadata, note.term); !s.ok()) return s;
  if (Status s = files().remove(data_dir.path(kNewLog).c_str()); !s.ok()) return s;
  return files().sync_dir(data_dir.member_directory().c_str());
}

// The engine's data is damaged or gone. The log is intact, so the member still has all that it acknowledged.
// It starts with an empty store, refuses clients, and asks for a snapshot.
Status Bootstrap::replace_state(const Status& why, const wal::Recovered& log, mvcc::Recovered* recovered) {
  if (Status s = rules().on_damaged_state(why, log); !s.ok()) return s;
  if (Status s = env_.data_dir.remove_others(log.base.directory); !s.ok()) return s;
  if (Status s = files().make_dir(env_.data_dir.path(log.base.directory).c_str()); !s.ok()) return s;
  if (is_complete(log)) {
    result_.replay_until = log.last.index;
    return replay_log(why, log, recovered);
  }
  log_error(env_.runtime.log, std::string(why.text()) + "; recovering the state from the other members");
  *recovered = {};
  result_.damaged_store = state_.store_directory();
  const NodeOptions& options = env_.options;
  std::string directory;
  if (Status s = env_.data_dir.new_engine_directory(options.engine_name, &directory); !s.ok()) return s;
  status_.begin_rebuild();
  return mvcc::Store::open(env_.runtime, env_.host.engine, env_.data_dir.path(directory),
                           options.engine_options, env_.store_options(), store_events_(),
                           state_.prepare_store(directory), recovered);
}

// The log reaches back to the beginning, so it holds everything that the engine had.
Status Bootstrap::replay_log(const Status& why, const wal::Recovered& log, mvcc::Recovered* recovered) {
  const wal::Base& base = log.base;
  log_error(env_.runtime.log, std::string(why.text()) + "; rebuilding the state from the log");
  const DataDir& data_dir = env_.data_dir;
  if (Status s = put_engine_aside(files(), data_dir.member_directory(), base.directory); !s.ok()) return s;
  if (Status s = files().make_dir(data_dir.path(base.directory).c_str()); !s.ok()) return s;
  if (Status s = files().sync_dir(data_dir.member_directory().c_str()); !s.ok()) return s;
  *recovered = {};
  return open_store(log, recovered);
}

// ---- The identity file

LogNote Bootstrap::identity() const {
  LogNote note{storage_.metadata,          storage_.raft->term(),    encode_members(state_.membership),
               env_.options.wal_directory, started_as(env_.options), env_.options.data_directory};
  note.metadata.config = std::string(kRelearns);
  return note;
}

// Should this fail, the next start or change of members tries again.
void Bootstrap::refresh_identity() const {
  const std::string path = env_.data_dir.path(kIdentity);
  LogNote known;
  if (!read_note(files(), path, &known).ok() || known != identity())
    (void)write_note(files(), path, identity());
}

void Bootstrap::update_identity() {
  env_.runtime.executor->offload(
      Lane::kBulk,
      [files = &files(), path = env_.data_dir.path(kIdentity), note = identity()] {
        (void)write_note(*files, path, note);
      },
      [] {});
}

}  // namespace quorate::server
