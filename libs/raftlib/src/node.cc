// Node: RaftCore with one Ready at a time, and with snapshots that travel in messages.
#include <deque>
#include <map>
#include <stdexcept>

#include "convert.h"

namespace quorate::raftlib {
namespace {

constexpr size_t kMaxNodes = 1024;

static_assert(static_cast<int>(MembershipChange::Type::kAddVoter) ==
              static_cast<int>(raft::ChangeItem::Kind::kAddVoter));
static_assert(static_cast<int>(MembershipChange::Type::kAddLearner) ==
              static_cast<int>(raft::ChangeItem::Kind::kAddLearner));
static_assert(static_cast<int>(MembershipChange::Type::kRemove) ==
              static_cast<int>(raft::ChangeItem::Kind::kRemove));

bool is_empty(const Ready& ready) {
  return ready.messages.empty() && !ready.replacement && !ready.hard_state && ready.entries.empty() &&
         ready.committed.empty() && ready.reads.empty();
}

HardState hard_state_of(const raft::HardState& state) { return {state.term.value, state.vote.value}; }

}  // namespace

class Node::Impl {
 public:
  Impl(const Options& options, StoredState state)
      : core(core_options(options), restored_from(state)),
        snapshot_retry_ticks_(options.snapshot_retry_ticks),
        snapshot_(std::move(state.snapshot)),
        applied_config_(config_of(snapshot_.membership)) {}

  void tick() {
    core.tick();
    for (auto sent = snapshot_ages_.begin(); sent != snapshot_ages_.end();) {
      if (++sent->second < snapshot_retry_ticks_) {
        ++sent;
        continue;
      }
      core.report_snapshot(sent->first, false);  // does nothing if the snapshot was acknowledged
      sent = snapshot_ages_.erase(sent);
    }
  }

  bool step(NodeId from, std::string_view bytes) {
    std::optional<Decoded> decoded = decode(bytes);
    if (!decoded) return false;
    if (const auto* install = std::get_if<raft::InstallSnapshot>(&decoded->message))
      received_[{install->snapshot.index, install->snapshot.term}] = decoded->snapshot_data;
    core.step(MemberId(from), std::move(decoded->message));
    return true;
  }

  Proposal conclude(const raft::Proposed& proposed) {
    switch (proposed.error) {
      case raft::ProposeError::kNone:
        core.tell_commit(proposed.first);  // followers would otherwise learn it from the next heartbeat
        return {Proposal::Error::kNone, proposed.first.value, proposed.term.value};
      case raft::ProposeError::kNotLeader:
        return {Proposal::Error::kNotLeader};
      case raft::ProposeError::kInvalidChange:
        return {Proposal::Error::kInvalid};
      default:
        return {Proposal::Error::kBusy};
    }
  }

  void compact(std::string data) {
    if (unfinished_) throw std::logic_error("raft: call advance() before compact()");
    const Index applied = core.applied_index();
    if (applied.value <= snapshot_.index) return;
    // The entries since the previous snapshot stay in memory, so that a follower that is a little behind does
    // not need the new one.
    core.compact(Index(snapshot_.index));
    snapshot_ = {applied.value, core.log().term_at(applied)->value, membership_of(applied_config_),
                 std::move(data)};
    must_store_snapshot_ = true;
  }

  std::optional<Ready> ready() {
    if (unfinished_) throw std::logic_error("raft: call advance() before the next ready()");
    while (core.has_ready() || !offers_.empty() || must_store_snapshot_) {
      Ready ready = take();
      if (!is_empty(ready)) return ready;
      advance();
    }
    received_.clear();
    return std::nullopt;
  }

  void advance() {
    if (!unfinished_) throw std::logic_error("raft: advance() needs a Ready that was not yet advanced");
    const Unfinished done = *unfinished_;
    unfinished_.reset();
    if (done.append) core.on_append_done(*done.append);
    if (done.applied) core.on_applied(*done.applied);
    for (; !changes_.empty() && changes_.front().index <= core.applied_index(); changes_.pop_front())
      applied_config_ = changes_.front().config;
  }

  raft::RaftCore core;

 private:
  struct Unfinished {
    std::optional<raft::AppendId> append;
    std::optional<Index> applied;
  };

  // Only now that all earlier entries are applied may the state machine skip ahead. True: it must.
  bool install_offers() {
    bool has_installed = false;
    for (const raft::SnapshotOffer& offer : std::exchange(offers_, {})) {
      const raft::SnapshotMeta& meta = offer.snapshot;
      const auto data = received_.find({meta.index, meta.term});
      if (data == received_.end()) {
        core.snapshot_failed(offer.from, meta);
      } else if (core.install_snapshot(meta)) {
        snapshot_ = {meta.index.value, meta.term.value, membership_of(meta.config), std::move(data->second)};
        received_.erase(data);
        has_installed = must_store_snapshot_ = true;
      }
    }
    return has_installed;
  }

  Ready take() {
    Ready ready;
    ready.restore_snapshot = install_offers();
    raft::Ready taken = core.take_ready();
    unfinished_ = Unfinished();
    offers_ = std::move(taken.snapshot_offers);
    if (offers_.empty()) received_.clear();
    changes_.insert(changes_.end(), taken.config_changes.begin(), taken.config_changes.end());
    add_messages(taken, &ready);
    add_storage(taken, &ready);
    ready.committed = entries_of(taken.committed);
    if (!taken.committed.empty()) unfinished_->applied = taken.committed.back().index;
    for (const raft::ReadState& read : taken.reads) ready.reads.push_back({read.context, read.index.value});
    for (const uint64_t context : taken.reads_failed) ready.reads.push_back({context, std::nullopt});
    return ready;
  }

  void add_messages(const raft::Ready& taken, Ready* ready) {
    for (const raft::Envelope& envelope : taken.messages) {
      const auto* install = std::get_if<raft::InstallSnapshot>(&envelope.message);
      if (install != nullptr && install->snapshot.index.value != snapshot_.index) {
        core.report_snapshot(envelope.to, false);  // a newer snapshot has replaced its data
        continue;
      }
      ready->messages.push_back({envelope.to.value, encode(envelope.message, snapshot_.data)});
    }
    for (const MemberId member : taken.need_snapshot) {
      core.offer_snapshot(member, meta_of(snapshot_));
      snapshot_ages_[member] = 0;
    }
  }

  void add_storage(const raft::Ready& taken, Ready* ready) {
    if (taken.append) unfinished_->append = taken.append->id;
    if (std::exchange(must_store_snapshot_, false)) {
      ready->replacement = {snapshot_, hard_state_of(core.hard_state()), {}};
      const Index first(snapshot_.index + 1), last = core.log().last().index;
      if (first <= last) ready->replacement->entries = entries_of(core.log().slice(first, last, UINT64_MAX));
    } else if (taken.append) {
      if (taken.append->hard_state) ready->hard_state = hard_state_of(*taken.append->hard_state);
      ready->entries = entries_of(taken.append->entries);
    }
  }

  const uint32_t snapshot_retry_ticks_;
  Snapshot snapshot_;  // the latest
  bool must_store_snapshot_ = false;
  raft::Config applied_config_;
  std::deque<raft::ConfigApplied> changes_;     // committed, and not yet applied
  std::optional<Unfinished> unfinished_;        // of the Ready that the application has
  std::map<MemberId, uint32_t> snapshot_ages_;  // ticks since each was sent
  std::vector<raft::SnapshotOffer> offers_;
  std::map<std::pair<Index, Term>, std::string> received_;  // the data of snapshots that may be offered
};

StoredState bootstrap(std::vector<NodeId> voters, std::string data) {
  if (voters.size() > kMaxNodes) throw std::invalid_argument("raft: a cluster has at most 1,024 nodes");
  // From index 1, so that a node that joins later must begin with a snapshot, which has the membership.
  StoredState state{{1, 1, {std::move(voters), {}}, std::move(data)}, {1, 0}, {}};
  state.snapshot.membership = membership_of(restored_from(state).config);
  return state;
}

std::optional<MembershipChange> decode_change(const Entry& entry) {
  if (entry.type != Entry::Type::kMembershipChange) return std::nullopt;
  const std::optional<raft::ConfChange> change = raft::decode_conf_change(buffer_of(entry.data));
  if (!change || change->items.size() != 1 || change->items[0].kind > raft::ChangeItem::Kind::kRemove)
    return std::nullopt;
  return MembershipChange{static_cast<MembershipChange::Type>(change->items[0].kind),
                          change->items[0].member.value,
                          std::string(std::string_view(change->context.chars(), change->context.size()))};
}

Node::Node(const Options& options, StoredState state)
    : impl_(std::make_unique<Impl>(options, std::move(state))) {}
Node::Node(Node&&) noexcept = default;
Node& Node::operator=(Node&&) noexcept = default;
Node::~Node() = default;

void Node::tick() { impl_->tick(); }
bool Node::step(NodeId from, std::string_view bytes) { return impl_->step(from, bytes); }
bool Node::read_index(uint64_t context) { return impl_->core.read_index(context); }
bool Node::transfer_leadership(NodeId to) { return impl_->core.transfer_leadership(MemberId(to)); }
void Node::compact(std::string data) { impl_->compact(std::move(data)); }
std::optional<Ready> Node::ready() { return impl_->ready(); }
void Node::advance() { impl_->advance(); }

Proposal Node::propose(std::string_view command) {
  return impl_->conclude(impl_->core.propose({buffer_of(command)}));
}

Proposal Node::propose(const MembershipChange& change) {
  const MemberId node(change.node);
  const raft::Config& config = impl_->core.config();
  const bool grows = change.type != MembershipChange::Type::kRemove && !config.is_member(node);
  if (!node || change.type > MembershipChange::Type::kRemove ||
      (grows && config.members().size() >= kMaxNodes))
    return {Proposal::Error::kInvalid};
  raft::ConfChange core_change;
  core_change.items = {{static_cast<raft::ChangeItem::Kind>(change.type), node}};
  core_change.context = buffer_of(change.context);
  return impl_->conclude(impl_->core.propose_conf_change(core_change));
}

Status Node::status() const {
  const raft::RaftCore& core = impl_->core;
  return {core.leader().value, core.term().value, core.commit_index().value, core.applied_index().value,
          membership_of(core.config())};
}

std::optional<uint64_t> Node::match_index(NodeId node) const {
  const raft::Leader* leader = impl_->core.as_leader();
  if (leader == nullptr) return std::nullopt;
  const auto progress = leader->members.find(MemberId(node));
  if (progress == leader->members.end()) return std::nullopt;
  return progress->second.match.value;
}

}  // namespace quorate::raftlib
