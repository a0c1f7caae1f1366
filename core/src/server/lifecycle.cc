// Starting a node from its data directory, and stopping it.
#include <algorithm>

#include "base/assert.h"
#include "peer/methods.h"
#include "server/rpc/relay.h"
#include "server/server.h"
#include "server/state/members_record.h"
#include "snapshot/receiver.h"
#include "wire/codec.h"

namespace quorate {

using plugin::Code;
using plugin::Status;

Status Node::start(NodeEnvironment environment, NodeOptions options, NodeEvents events,
                   std::unique_ptr<Node>* out) {
  auto server = std::make_unique<server::Server>(environment, std::move(options), std::move(events));
  if (Status status = server->open(); !status.ok()) return status;
  *out = std::move(server);
  return {};
}

namespace server {
namespace {

constexpr uint64_t kSecond = 1'000'000'000;
// Batches kept in memory until the engine has synced them.
constexpr uint64_t kRetainedLimit = 128u << 20;
// From a member's removal to its end.
constexpr uint64_t kRemovedPatience = kSecond / 2;
// Between two steps of the comparison of the engine with what it was given (mvcc/scrub.h).
constexpr uint64_t kScrubInterval = kSecond;
constexpr uint32_t kLongReads = 8;  // transactions that take long, at a time
constexpr uint32_t kLongWrites = 128;
constexpr uint32_t kParts = 64;  // of large answers that are read at a time

// 1.5 election timeouts in whole seconds, rounded up: the least a lease lives (etcd-surface §1.5).
int64_t min_ttl_seconds(const NodeOptions& o) {
  const uint64_t ms = o.election_ms / o.heartbeat_ms * 3 / 2 * o.heartbeat_ms;
  return static_cast<int64_t>((ms + 999) / 1000);
}

}  // namespace

Server::Server(NodeEnvironment environment, NodeOptions options, NodeEvents events)
    : environment_(environment),
      options_(std::move(options)),
      events_(std::move(events)),
      long_reads_(std::make_shared<Turns>(environment_.runtime.executor, kLongReads)),
      long_writes_(std::make_shared<Turns>(environment_.runtime.executor, kLongWrites)),
      rewrites_(std::make_shared<Turns>(environment_.runtime.executor)),
      parts_(std::make_shared<Turns>(environment_.runtime.executor, kParts)),
      lessor_(min_ttl_seconds(options_)),
      slow_log_(environment_.runtime, stopwatch(), options_) {
  // A batch of the log takes half a segment at most, and a request must fit into a batch.
  const uint64_t needed = (4 * options_.max_request_bytes + 4095) / 4096 * 4096;
  options_.wal_segment_bytes = std::clamp<uint64_t>(needed, options_.wal_segment_bytes, 1u << 30);
}

// Reads may wait, here and in the store, with calls that tell the server of their end.
Server::~Server() {
  long_reads_->forget();
  long_writes_->forget();
  rewrites_->forget();
  parts_->forget();
  if (store_) mvcc::Store::retire(std::move(store_))();
}

Status Server::open() {
  FileSystem& files = *environment_.runtime.files;
  if (Status s = data_dir_.open(files, options_.data_directory, options_.wal_directory); !s.ok()) return s;
  LogNote note;
  Status status = read_note(files, data_dir_.path(kNewLog), &note);
  if (status.code() != Code::kNotFound) {
    if (!status.ok()) return status;
    if (status = renew_log(note); !status.ok()) return status;
  }
  status = open_existing();
  if (status.code() != Code::kNotFound) return status;
  status = replace_lost_log();
  if (status.ok()) return open_existing();
  if (status.code() != Code::kNotFound) return status;
  if (options_.join_existing) {
    if (environment_.dialer == nullptr)
      return Status(Code::kUnsupported, "a running cluster cannot be joined without a way to reach it");
    joining_ = true;  // begin() asks who this member is
    return {};
  }
  if (status = bootstrap(); !status.ok()) return status;
  return open_existing();
}

// not_found: there is no log.
Status Server::open_existing() {
  wal::Recovered log;
  if (Status s = recover(&log); !s.ok()) {
    if (s = repair_log(s, log); !s.ok()) return s;
    log = {};
    if (s = recover(&log); !s.ok()) return s;
  } else if (s = check_own_log(*environment_.runtime.files, data_dir_.member_directory(),
                               data_dir_.wal_directory(), log.metadata);
             !s.ok()) {
    return s;
  }
  say_end(log);
  mvcc::Recovered recovered;
  Status status = open_store(log.base, &recovered);
  if (status.ok()) status = check_reach(log, recovered);
  if (!status.ok() && recovered.applied > log.last.index) {
    status = replace_older_log(status, log);
    return status.ok() ? open_existing() : status;
  }
  if (!status.ok()) status = replace_state(status, log, &recovered);
  if (status.ok()) status = assemble(std::move(log), recovered);
  if (status.ok()) keep_identity();
  return status;
}

// By this operators find the member that has the most when a majority is lost: how much of it is committed
// nobody knows then.
void Server::say_end(const wal::Recovered& log) const {
  constexpr std::string_view kText = "the write-ahead log was read";
  const std::string fields = "{\"last-term\":" + std::to_string(log.last.term.value) +
                             ",\"last-index\":" + std::to_string(log.last.index.value) + "}";
  environment_.runtime.log->write(LogLevel::kInfo, {kText.data(), kText.size()},
                                  {fields.data(), fields.size()});
}

// The log reaches back to the beginning: it has everything that the engine had.
Status Server::replay_all(const Status& why, const wal::Base& base, mvcc::Recovered* recovered) {
  const std::string text = std::string(why.text()) + "; the state is made anew from the log";
  environment_.runtime.log->write(LogLevel::kError, {text.data(), text.size()}, {});
  if (store_) {
    if (Status s = store_->close(); !s.ok()) return s;
    store_.reset();
  }
  FileSystem& files = *environment_.runtime.files;
  if (Status s = put_engine_aside(files, data_dir_.member_directory(), base.directory); !s.ok()) return s;
  if (Status s = files.make_dir(data_dir_.path(base.directory).c_str()); !s.ok()) return s;
  if (Status s = files.sync_dir(data_dir_.member_directory().c_str()); !s.ok()) return s;
  *recovered = {};
  return open_store(base, recovered);
}

// Whether there is anybody to learn from.
bool Server::has_others(std::string_view members) const {
  Membership known;
  return environment_.dialer != nullptr && !options_.force_new_cluster && decode_members(members, &known) &&
         known.members().size() > 1;
}

// A damaged log is nothing to guess at; but what this member had, the others have, too.
Status Server::repair_log(const Status& why, const wal::Recovered& log) {
  LogNote note{
      log.metadata, log.hard_state.term, log.members.empty() ? log.base.members : log.members, {}, {}};
  if (!log.corruption || !identify(&note) || !has_others(note.members)) return why;
  return begin_new_log("the write-ahead log is damaged: " + log.corruption->file + " at offset " +
                           std::to_string(log.corruption->offset) + ": " + log.corruption->what,
                       note);
}

// The engine knows of entries that the log does not: its end is gone, or an older one came back. What this
// member had promised for them is forgotten, as with a log that is damaged.
Status Server::replace_older_log(const Status& why, const wal::Recovered& log) {
  LogNote note{
      log.metadata, log.hard_state.term, log.members.empty() ? log.base.members : log.members, {}, {}};
  if (!identify(&note) || !has_others(note.members)) return nobody_to_ask(why);
  if (Status s = store_->close(); !s.ok()) return s;
  store_.reset();
  return begin_new_log(std::string(why.text()), note);
}

Status Server::nobody_to_ask(const Status& why) const {
  return Status(Code::kCorruption, std::string(why.text()) + "; nobody is left to learn it from. Restore " +
                                       options_.data_directory + ", with the log, from a copy");
}

Status Server::begin_new_log(const std::string& why, const LogNote& note) {
  const std::string text =
      why +
      "; this member begins a new log and learns from the others, and keeps the old files "
      "(*.damaged) until that is done";
  environment_.runtime.log->write(LogLevel::kError, {text.data(), text.size()}, {});
  if (Status s = write_note(*environment_.runtime.files, data_dir_.path(kNewLog), note); !s.ok()) return s;
  return renew_log(note);
}

// Adds to what the log says of this member what the record beside it does. False: neither knows who it is.
bool Server::identify(LogNote* note) const {
  LogNote kept;
  const bool whole = read_note(*environment_.runtime.files, data_dir_.path(kIdentity), &kept).ok();
  if (!whole) return note->metadata.member != MemberId();
  if (note->metadata.member) {
    // Members may have come and gone behind the damage, and terms passed.
    if (kept.metadata.member == note->metadata.member && kept.metadata.node_id == note->metadata.node_id) {
      note->members = std::move(kept.members);
      note->term = std::max(note->term, kept.term);
    }
    return true;
  }
  if (kept.started_as == started_as()) {
    *note = std::move(kept);
    return true;
  }
  const std::string text = data_dir_.path(kIdentity) + " is not believed: its member was started as " +
                           kept.started_as + ", and this one is as " + started_as();
  environment_.runtime.log->write(LogLevel::kError, {text.data(), text.size()}, {});
  return false;
}

std::string Server::started_as() const {
  std::string text = options_.name;
  for (const std::string& url : own_peer_urls()) text += " " + url;
  return text;
}

LogNote Server::identity() const {
  LogNote note{metadata_, raft_->term(), encode_members(membership_), options_.wal_directory, started_as()};
  note.metadata.config = std::string(kRelearns);
  return note;
}

// Should it fail, the next start or change of members tries again.
void Server::keep_identity() {
  FileSystem& files = *environment_.runtime.files;
  const std::string path = data_dir_.path(kIdentity);
  LogNote known;
  if (!read_note(files, path, &known).ok() || known != identity()) (void)write_note(files, path, identity());
}

Status Server::renew_log(const LogNote& note) {
  FileSystem& files = *environment_.runtime.files;
  wal_.reset();
  if (Status s = put_aside(files, data_dir_.member_directory(), data_dir_.wal_directory()); !s.ok()) return s;
  wal::Metadata metadata = note.metadata;
  metadata.config = std::string(kRelearns);
  if (Status s = create_log({.members = note.members}, metadata, note.term); !s.ok()) return s;
  if (Status s = files.remove(data_dir_.path(kNewLog).c_str()); !s.ok()) return s;
  return files.sync_dir(data_dir_.member_directory().c_str());
}

// log first - 1 <= what the engine holds <= the log's end (design §5).
Status Server::check_reach(const wal::Recovered& log, const mvcc::Recovered& recovered) const {
  const Index applied = std::max(recovered.applied, log.base.index);
  if (applied < log.start.index) {
    return Status(Code::kCorruption,
                  "the storage engine holds the state of index " + std::to_string(applied.value) +
                      ", and the log begins behind index " + std::to_string(log.start.index.value));
  }
  if (applied <= log.last.index) return {};
  return Status(Code::kCorruption, "the storage engine holds the state of index " +
                                       std::to_string(applied.value) + ", and the log ends at index " +
                                       std::to_string(log.last.index.value) +
                                       ": the log was lost or is an older one");
}

// The engine's data is damaged, or gone. The log is not, so this member has kept its promises; what they were
// about, others have, too: it starts with an empty store, which serves nobody, and takes a snapshot.
Status Server::replace_state(const Status& why, const wal::Recovered& log, mvcc::Recovered* recovered) {
  if (why.code() != Code::kCorruption) return why;
  if (!has_others(log.members.empty() ? log.base.members : log.members)) return nobody_to_ask(why);
  if (log.base.term <= Term(1) && log.start.index == log.base.index) {
    replayed_to_ = log.last.index;
    return replay_all(why, log.base, recovered);
  }
  const std::string text = std::string(why.text()) + "; the state is taken from the other members";
  environment_.runtime.log->write(LogLevel::kError, {text.data(), text.size()}, {});
  if (store_) {
    if (Status s = store_->close(); !s.ok()) return s;
    store_.reset();
  }
  *recovered = {};
  replaced_.push_back({nullptr, store_directory_});
  if (Status s = data_dir_.new_engine_directory(options_.engine_name, &store_directory_); !s.ok()) return s;
  health_ = StateHealth::kRebuilding;
  return mvcc::Store::open(environment_.runtime, environment_.engine, data_dir_.path(store_directory_),
                           options_.engine_options, store_options(), store_events(), &store_, recovered);
}

// A directory with a member's data and without its log is no new member's: nothing of it may be taken for
// garbage. not_found: it has no such data.
Status Server::replace_lost_log() {
  FileSystem& files = *environment_.runtime.files;
  std::string trace;
  if (Status s = data_dir_.find_used_engine(&trace); !s.ok()) return s;
  LogNote kept;
  const Status read = read_note(files, data_dir_.path(kIdentity), &kept);
  if (trace.empty()) trace = kIdentity;
  if (trace == kIdentity && read.code() == Code::kNotFound) return read;
  const std::string& directory = data_dir_.wal_directory();
  const std::string why = "there is no write-ahead log in " + directory + ", and " + data_dir_.path(trace) +
                          " belongs to a member that had one";
  const bool moved = read.ok() && kept.log_directory != options_.wal_directory;
  // An empty directory of the log's own may be where its disk is to be mounted.
  plugin::FileStat stat;
  const bool lost =
      !moved && (options_.wal_directory.empty() || files.stat((directory + "/lock").c_str(), &stat).ok());
  LogNote note;
  if (lost && identify(&note) && has_others(note.members)) return begin_new_log(why, note);
  data_dir_.leave_as_found();
  const std::string where = !moved ? "elsewhere (is its disk mounted?) or lost"
                            : kept.log_directory.empty()
                                ? "in " + data_dir_.path("wal") + ", without --wal-dir"
                                : "in " + kept.log_directory + ": give --wal-dir";
  return Status(Code::kCorruption,
                why + ". The log is " + where +
                    "; nothing was changed. If it is lost, restore both from one copy, or " +
                    std::string(kReplaceMember));
}

// Computes who is who as etcd does, and writes the first Base: from then on the data directory decides.
Status Server::bootstrap() {
  std::vector<MemberId> ids;
  for (const auto& [name, urls] : options_.initial_cluster) {
    MemberInfo info{.id = api::member_id(urls, options_.cluster_token).value, .name = "", .peer_urls = urls};
    std::sort(info.peer_urls.begin(), info.peer_urls.end());
    if (name == options_.name) membership_.self = info.id;
    ids.push_back(MemberId(info.id));
    membership_.set(std::move(info));
  }
  if (membership_.self == 0)
    return Status(Code::kInvalid, "--initial-cluster does not contain --name " + options_.name);
  std::sort(ids.begin(), ids.end());
  membership_.cluster_id = api::cluster_id(ids).value;

  // The founding members' entries stand behind the base, as in etcd: the first election is for term 2.
  return create_log({.index = Index(ids.size()), .term = Term(1), .members = encode_members(membership_)},
                    new_metadata(), Term(1));
}

wal::Metadata Server::new_metadata() const {
  wal::Metadata metadata{.cluster = ClusterId(membership_.cluster_id), .member = MemberId(membership_.self)};
  uint8_t random[16];
  environment_.runtime.random->fill(random, sizeof random);
  metadata.node_id.assign(reinterpret_cast<char*>(random), sizeof random);
  return metadata;
}

Status Server::create_log(const wal::Base& base, const wal::Metadata& metadata, Term term) {
  wal::Base first = base;
  if (Status s = data_dir_.new_engine_directory(options_.engine_name, &first.directory); !s.ok()) return s;
  std::unique_ptr<wal::Wal> created;
  return wal::Wal::create(environment_.runtime, wal_options(), metadata, first, {term, MemberId()}, &created);
}

// ---- Joining a running cluster
// ----------------------------------------------------------------------------------------

std::vector<std::string> Server::own_peer_urls() const {
  for (const auto& [name, urls] : options_.initial_cluster) {
    if (name == options_.name) return urls;
  }
  return options_.peer_urls;
}

void Server::join() {
  std::vector<std::vector<std::string>> others;
  for (const auto& [name, urls] : options_.initial_cluster) {
    if (name != options_.name) others.push_back(urls);
  }
  joiner_ = std::make_unique<Joiner>(
      environment_.runtime, *environment_.dialer, std::move(others), own_peer_urls(),
      [this](const Status& status, Membership membership) { joined(status, std::move(membership)); });
}

// Nobody is served yet, so the loop may wait for the disk. The log begins with nothing: the leader sends a
// snapshot first, and with it who votes.
void Server::joined(const Status& status, Membership membership) {
  if (stopping_ || failed_) return;
  if (!status.ok()) return fatal(status.text());
  membership_ = std::move(membership);
  Status started = create_log({.members = encode_members(membership_)}, new_metadata(), Term());
  if (started.ok()) started = open_existing();
  if (!started.ok()) return fatal(started.text());
  joining_ = false;
  begin();
}

wal::Options Server::wal_options() const {
  return {.directory = data_dir_.wal_directory(),
          .segment_bytes = options_.wal_segment_bytes,
          .sync = !options_.unsafe_no_fsync,
          .clock = stopwatch()};
}

Status Server::recover(wal::Recovered* log) {
  Status status = wal::Wal::recover(environment_.runtime, wal_options(), log, &wal_);
  if (log->corruption) {
    const wal::Corruption& c = *log->corruption;
    return Status(Code::kCorruption,
                  "the write-ahead log is damaged: " + c.file + " at offset " + std::to_string(c.offset) +
                      ": " + c.what + "; nothing was changed. Restore the data directory from a copy, or " +
                      std::string(kReplaceMember));
  }
  for (const wal::Place& copy : log->damaged_copies) {
    const std::string text =
        "a copy of a header of the write-ahead log is damaged, and the other one was used: " + copy.file +
        " at offset " + std::to_string(copy.offset) + "; check the disk";
    environment_.runtime.log->write(LogLevel::kWarn, {text.data(), text.size()}, {});
  }
  if (log->torn_tail) {
    const std::string text =
        "the write-ahead log's last batch was not whole and was cut off, as after a power cut in "
        "the middle of a write: " +
        log->torn_tail->file + " at offset " + std::to_string(log->torn_tail->offset);
    environment_.runtime.log->write(LogLevel::kWarn, {text.data(), text.size()}, {});
  }
  return status;
}

Status Server::open_store(const wal::Base& base, mvcc::Recovered* recovered) {
  const std::string_view engine = DataDir::engine_of(base.directory);
  if (engine != options_.engine_name) {
    return Status(Code::kIncompatible,
                  "the data directory " + options_.data_directory + " was written by the engine '" +
                      std::string(engine) + "', but this node would use '" + options_.engine_name +
                      "'; name storage-" + std::string(engine) +
                      " in plugins.toml, or move the data with `quorate migrate --to " +
                      options_.engine_name + " --data-dir " + options_.data_directory +
                      (options_.wal_directory.empty() ? "" : " --wal-dir " + options_.wal_directory) +
                      (options_.plugins_file.empty() ? "" : " --plugins " + options_.plugins_file) + "`");
  }
  if (Status s = data_dir_.remove_others(base.directory); !s.ok()) return s;
  // A volatile engine writes no files, and a crash may have come before its directory was there: it is made
  // again.
  const std::string directory = data_dir_.path(base.directory);
  if (Status s = environment_.runtime.files->make_dir(directory.c_str()); !s.ok()) return s;
  store_directory_ = base.directory;
  // A founding member's base is of term 1, and that of one that joins of term 0; any other stands for data
  // that must be there.
  const bool behind_snapshot = base.term > Term(1);
  mvcc::StoreOptions store = store_options();
  if (store.is_volatile)
    store.load = snapshot::load_kept(environment_.runtime.files, directory, behind_snapshot);
  Status status = mvcc::Store::open(environment_.runtime, environment_.engine, directory,
                                    options_.engine_options, store, store_events(), &store_, recovered);
  if (!status.ok() && std::string_view(status.text()).find(engine) ==
                          std::string_view::npos)  // a vendor's plugin may say little
    status = Status(status.code(), "the engine '" + std::string(engine) + "': " + status.text());
  if (!status.ok() || !behind_snapshot || recovered->applied >= base.index) return status;
  return Status(Code::kCorruption, "the storage engine in " + directory + " holds the state of index " +
                                       std::to_string(recovered->applied.value) +
                                       ", and the log begins behind index " +
                                       std::to_string(base.index.value));
}

mvcc::StoreOptions Server::store_options() const {
  mvcc::StoreOptions options{.cache_bytes = options_.cache_bytes,
                             .retained_limit = kRetainedLimit,
                             .sync_entries = options_.snapshot_entries,
                             .sync_pause_ns = options_.snapshot_pause_ns,
                             .compaction_batch = options_.compaction_batch_limit,
                             .compaction_pause_ns = options_.compaction_sleep_ns,
                             .scrub_interval_ns = kScrubInterval};
  if (options_.force_new_cluster) {
    options.sync_entries = 1;
    options.sync_pause_ns = 0;
  }
  options.is_volatile = engine_is_volatile();
  return options;
}

mvcc::Store::Events Server::store_events() {
  mvcc::Store::Events events;
  events.on_synced = [this](Index index) {
    if (pipeline_ && !engine_is_volatile()) pipeline_->on_synced(index);
    if (replayed_to_ && index >= replayed_to_) {
      replayed_to_ = Index();
      drop_damaged();
    }
    if (!forgotten_at_ || index < forgotten_at_) return;
    forgotten_at_ = Index();
    forgotten_.clear();
    --publishing_;
    maybe_ready();
  };
  // Not inside the read: who reads is still to be answered.
  events.on_damage = [this](const std::string& what) {
    environment_.runtime.executor->post([this, what] {
      if (!stopping_ && !failed_) on_damage(what);
    });
  };
  events.on_proof = [this](const mvcc::Proof& proof) {
    if (contents_check_ && !cluster_->alone() && !stopping_) contents_check_->compare(proof);
  };
  events.on_engine = [this](mvcc::EngineState state, const std::string& why) {
    const char* what = state == mvcc::EngineState::kHealthy   ? "the storage engine works again"
                       : state == mvcc::EngineState::kNoSpace ? "the storage engine has no space"
                       : state == mvcc::EngineState::kFailed  ? "the storage engine failed"
                                                              : "the storage engine is being reopened";
    const std::string text = why.empty() ? what : std::string(what) + ": " + why;
    environment_.runtime.log->write(state == mvcc::EngineState::kHealthy ? LogLevel::kInfo : LogLevel::kError,
                                    {text.data(), text.size()}, {});
    if (state == mvcc::EngineState::kFailed) fatal(std::string(what) + ": " + why);
  };
  return events;
}

Status Server::assemble(wal::Recovered log, const mvcc::Recovered& recovered) {
  membership_ = Membership();
  membership_.cluster_id = log.metadata.cluster.value;
  membership_.self = log.metadata.member.value;
  // The engine's records go on top of the base's; without them the log's latest word counts.
  const bool use_latest = health_ == StateHealth::kRebuilding && !log.members.empty();
  if (!decode_members(use_latest ? log.members : log.base.members, &membership_))
    return Status(Code::kCorruption, "the members in the write-ahead log are malformed");
  if (membership_.members().size() != 1 && environment_.dialer == nullptr)
    return Status(Code::kUnsupported, "a cluster of several members needs a way to reach them");
  metadata_ = log.metadata;
  base_members_ = log.base.members;
  Runtime& runtime = environment_.runtime;
  applier_ = std::make_unique<Applier>(Applier::State{*store_, lessor_, alarms_, membership_},
                                       options_.apply_slice_keys);
  if (Status s = applier_->restore(recovered, now_ns()); !s.ok()) return s;

  if (options_.force_new_cluster) {
    if (Status s = force_new_cluster(&log); !s.ok()) return s;
  }
  const bool lost = health_ == StateHealth::kRebuilding;
  const Index applied = lost ? log.start.index : std::max(recovered.applied, log.base.index);
  header_ = HeaderWriter(membership_.cluster_id, membership_.self);
  ids_ = std::make_unique<api::IdGenerator>(MemberId(membership_.self),
                                            runtime.executor->clock().unix_ns() / 1'000'000);

  raft::Options raft_options =
      raft::options_for_timers(Cluster::kTickMs, static_cast<uint32_t>(options_.heartbeat_ms),
                               static_cast<uint32_t>(options_.election_ms));
  raft_options.id = MemberId(membership_.self);
  raft_options.pre_vote = options_.pre_vote;
  runtime.random->fill(&raft_options.seed, sizeof raft_options.seed);
  raft::Restored restored{.hard_state = log.hard_state,
                          .base = {log.start.index, log.start.term},
                          .entries = std::move(log.entries),
                          .applied = applied,
                          // Who joins learns from the leader's snapshot who votes.
                          .config = applied == Index(0) ? raft::Config() : config_of(membership_),
                          // Who was removed is not there to say once more that it is committed.
                          .commit = index_of_change(log.members),
                          .state_lost = lost};
  raft_ = std::make_unique<raft::RaftCore>(raft_options, std::move(restored));

  watch::Options watch_options{.progress_interval_ns = options_.watch_progress_interval_ns,
                               .max_response_bytes = options_.max_request_bytes + (512u << 10)};
  hub_ = std::make_unique<watch::Hub>(
      runtime, *store_, watch_options,
      [this](wire::Writer& out, int64_t revision) { header_.write(out, revision, term()); });
  uint32_t first_request = 0;
  runtime.random->fill(&first_request, sizeof first_request);
  pipeline_ = std::make_unique<Pipeline>(Pipeline::Parts{.runtime = runtime,
                                                         .raft = *raft_,
                                                         .wal = *wal_,
                                                         .applier = applier_.get(),
                                                         .store = store_.get(),
                                                         .slow = slow_log_,
                                                         .retained_limit = kRetainedLimit,
                                                         .patience_ns = request_timeout_ns(),
                                                         .first_request = uint64_t{first_request} << 24},
                                         pipeline_events());
  // Who is alone has promised nobody anything, and who has lost its log knows that it has forgotten.
  const bool has_promised = membership_.members().size() > 1 && metadata_.config != kRelearns;
  stamp_ = std::make_unique<Stamp>(runtime, data_dir_.wal_directory(), has_promised);
  cluster_ = std::make_unique<Cluster>(
      Cluster::Parts{runtime, environment_.dialer, *raft_, *pipeline_, *wal_, membership_, options_,
                     metadata_.node_id, metadata_.config, stamp_->is_copy()},
      cluster_hooks());
  SnapshotsOptions snapshots{.engine = environment_.engine,
                             .engine_name = options_.engine_name,
                             .engine_options = options_.engine_options,
                             .store = store_options()};
  snapshots_ = std::make_unique<Snapshots>(runtime, data_dir_, std::move(snapshots), snapshot_hooks());
  const auto config = [this]() -> const raft::Config& { return raft_->config(); };
  const auto call = [this](MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                           peer::Reply reply) {
    cluster_->peers()->call(to, method, std::move(request), deadline_ns, std::move(reply));
  };
  self_check_ = std::make_unique<SelfCheck>(
      runtime, MemberId(membership_.self),
      SelfCheck::Hooks{config, call, [this](Verdict verdict, Index index) { on_verdict(verdict, index); }});
  contents_check_ = std::make_unique<ContentsCheck>(
      runtime, MemberId(membership_.self),
      ContentsCheck::Hooks{config, call, [this](Verdict verdict, const mvcc::Proof& own) {
                             on_other_contents(verdict, own);
                           }});
  compactor_ = std::make_unique<Compactor>(
      *runtime.executor, options_.compaction_mode, options_.compaction_retention,
      Compactor::Hooks{[this] { return pipeline_->leading(); }, [this] { return store_->revision(); },
                       [this](int64_t revision, UniqueFunction<void(bool)> done) {
                         const api::CompactionRequest request{.revision = revision};
                         auto shared = std::make_shared<UniqueFunction<void(bool)>>(std::move(done));
                         auto error = pipeline_->propose(
                             encode_entry(EntryKind::kCompaction, wire::encode_to_string(request)),
                             [shared](Outcome& outcome) {
                               (*shared)(!outcome.error ||
                                         *outcome.error == api::rpc_error(api::Error::kCompacted));
                             });
                         if (error) (*shared)(false);
                       }});
  return {};
}

// Goes on as the only member, whatever the log says of others. Changes of membership that the engine does not
// hold yet are passed over; the first entry of this member's leadership says for good who is gone.
Status Server::force_new_cluster(wal::Recovered* log) {
  const MemberInfo* known = membership_.find(membership_.self);
  if (known == nullptr) {
    return Status(Code::kInvalid, "--force-new-cluster: member " + api::to_hex(membership_.self) +
                                      " was removed from its cluster, and its data ends there: take the data "
                                      "directory of one that was a member to the end");
  }
  // Who joins, or has lost its log, begins with nothing.
  if (!log->base.index) {
    return Status(
        Code::kInvalid,
        "--force-new-cluster: this member has not got its data from the others yet, and would go on "
        "with none: take the data directory of another one, or a copy");
  }
  MemberInfo self = *known;
  for (const auto& [id, info] : membership_.members()) {
    if (id != membership_.self) forgotten_.set(info);
  }
  shared_with_forgotten_ = log->entries.empty()
                               ? peer::Promised{log->base.term, log->base.index}
                               : peer::Promised{log->entries.back().term, log->entries.back().index};
  for (const auto& [id, info] : forgotten_.members()) membership_.remove(id, shared_with_forgotten_);
  self.is_learner = false;
  membership_.set(std::move(self));
  for (raft::Entry& entry : log->entries) {
    if (entry.type == raft::EntryType::kConfChange)
      entry = {entry.term, entry.index, raft::EntryType::kNoOp, {}};
  }
  constexpr char kText[] = "--force-new-cluster: this member goes on alone; the others are gone for good";
  environment_.runtime.log->write(LogLevel::kWarn, {kText, sizeof kText - 1}, {});
  return {};
}

// Not ready before the engine has it durably: a start without the flag would look for the others again.
void Server::forget_others() {
  if (forgotten_.members().empty() || forgotten_at_) return;
  ++publishing_;
  forgotten_at_ = Index(UINT64_MAX);
  auto error = pipeline_->propose(
      encode_entry(EntryKind::kForgetMembers, encode_forgotten(forgotten_, shared_with_forgotten_)),
      [this](Outcome& outcome) {
        if (stopping_ || failed_) return;
        if (outcome.error) return fatal(outcome.error->text);
        forgotten_at_ = store_->applied();
      });
  if (error) fatal(error->text);
}

Pipeline::Events Server::pipeline_events() {
  Pipeline::Events events;
  events.on_events = [this](std::span<const mvcc::Event> changes) { hub_->publish(changes); };
  events.on_role = [this](const raft::SoftState& role) {
    if (role.role != raft::RoleKind::kLeader) {
      lessor_.follow();
      snapshots_->release_all();
      helping_.clear();
    }
    snapshots_->led_by(role.leader);
    cluster_->on_role(role);
  };
  events.on_leading = [this] { on_leading(); };
  events.on_fatal = [this](const std::string& why) { fatal(why); };
  events.on_state_lost = [this](const std::string& why) {
    cluster_->alone() ? fatal(why) : rebuild(why, pipeline_->applied());
  };
  events.on_change = [this] { on_change(); };
  events.on_base = [this](Index index) { on_base(index); };
  events.on_applied = [this](const raft::Entry& entry) {
    if (cluster_->alone()) return;
    self_check_->applied(entry.index, store_->state_hash());
    check_quota(entry);
  };
  events.send = [this](raft::Envelope envelope) { cluster_->send(std::move(envelope)); };
  events.begin = [this] { cluster_->count_idle_ticks(); };
  events.flush = [this] {
    cluster_->flush();
    if (!stopping_) stamp_->keep_young(raft_->durable_index());
  };
  events.has_clients = [this] { return !open_calls_.empty(); };
  events.hand_over = [this](MemberId leader, Term term, uint64_t first, std::vector<plugin::Buffer> entries,
                            HandedOver handed) {
    cluster_->hand_over(leader, term, first, std::move(entries), std::move(handed));
  };
  events.need_snapshot = [this](MemberId member) { snapshots_->need(member); };
  events.snapshot_offer = [this](const raft::SnapshotOffer& offer) { snapshots_->fetch(offer); };
  return events;
}

Cluster::Hooks Server::cluster_hooks() {
  Cluster::Hooks hooks;
  hooks.answer = [this](const AskCall& call, Cluster::Answered done) {
    if (call.question == Question::kChangeMembers)
      return cluster::decide_change(*this, call, std::move(done));
    if (call.question == Question::kSnapshot) {
      help(MemberId(call.number), call.bytes);
      return done(log_end());
    }
    if (call.question == Question::kPass) {
      pass(Index(call.number));
      return done({});
    }
    if (call.question == Question::kLogEnd) return confirm_log_end(std::move(done));
    leases::answer_for_leader(*this, call, std::move(done));
  };
  hooks.on_request = [this](peer::Request& request, peer::Answer& answer) {
    const bool trusted = health_ != StateHealth::kRebuilding;
    if (request.method == peer::kContentsMethod) {
      ContentsCheck::on_request(request, answer, [&](int64_t from, int64_t to) {
        return trusted ? store_->proof(from, to) : std::nullopt;
      });
      return true;
    }
    if (request.method == peer::kCallMethod) {
      carry_out(*this, request, std::move(answer));
      return true;
    }
    if (request.method != peer::kStateHashMethod) {
      // Who fetches does not ask for help again meanwhile, however long that takes.
      if (auto at = helping_.find(request.from); at != helping_.end()) at->second = now_ns();
      return snapshots_->on_request(request, answer);
    }
    self_check_->on_request(request, answer, trusted);
    return true;
  };
  hooks.on_removed = [this] { removed(); };
  hooks.on_contradicted = [this] { on_contradicted(); };
  hooks.on_fatal = [this](const std::string& why) { fatal(why); };
  hooks.on_note = [this](const std::string& note) { on_note(note); };
  hooks.on_leaderless = [this] { on_leaderless(); };
  return hooks;
}

// ---- Stopping
// --------------------------------------------------------------------------------------------------------

void Server::drain(Task done) {
  drained_ = std::move(done);
  if (joining_ || failed_) return end_calls();
  if (!removed_) return hand_over();
  // The others must hear from it that it knows, and its clients what was decided before.
  drain_timer_ = environment_.runtime.executor->at(removed_ns_ + kRemovedPatience, [this] { hand_over(); });
}

// Who leads hands over first, and serves on until that is done: nobody has to find out that it is gone.
void Server::hand_over() {
  const MemberId target = cluster_->successor();
  const uint64_t patience = options_.election_ms * 1'000'000;
  const bool moves = target && cluster_->transfer(target, now_ns() + patience, [this](bool) { end_calls(); });
  if (!moves) end_calls();
}

void Server::end_calls() {
  Executor& executor = *environment_.runtime.executor;
  stopping_ = true;
  if (!joining_ && !failed_ && !cluster_->alone() && !pipeline_->out_of_space()) cluster_->take_note();
  // Streams and those who wait for their turn end now; other calls get their answer, for as long as that may
  // take.
  std::vector<plugin::Ref<Call>> streams;
  for (Call& call : open_calls_) {
    if (call.method().kind != api::MethodKind::kUnary || call.method().work == api::Work::kComposite)
      streams.push_back(plugin::Ref<Call>::share(&call));
  }
  for (auto& call : streams) call->finish(api::rpc_error(api::Error::kStopped));
  const uint64_t patience = removed_ ? 0 : 5 * kSecond;  // the others answer nothing to who was removed
  drain_timer_ = executor.at(now_ns() + patience, [this] {
    while (!open_calls_.empty()) open_calls_.front().finish(api::rpc_error(api::Error::kStopped));
  });
  call_ended();
}

Status Server::close() {
  stopping_ = true;
  joiner_.reset();
  if (pipeline_) pipeline_->stop(api::rpc_error(api::Error::kStopped));
  if (snapshots_) snapshots_->stop();
  if (cluster_) cluster_->stop(api::rpc_error(api::Error::kStopped));
  Executor& executor = *environment_.runtime.executor;
  for (TimerId timer :
       {deadline_timer_, housekeeping_timer_, drain_timer_, publish_timer_, repair_timer_, early_timer_})
    executor.cancel(timer);
  early_reads_.clear();
  compactor_.reset();
  hub_.reset();
  Status status = store_ ? store_->close() : Status();
  for (Replaced& old : replaced_) {
    if (old.store) (void)old.store->close();  // what it says is of no interest any more
  }
  snapshots_.reset();
  wal_.reset();
  data_dir_.close();
  return status;
}

}  // namespace server
}  // namespace quorate
