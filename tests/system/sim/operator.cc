#include "operator.h"

#include <algorithm>

namespace quorate::sim {

using test::ClusterRig;

namespace {

constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint64_t kPatience = 3000 * kMillisecond;

}  // namespace

Operator::Operator(ClusterRig* rig, test::Machine* desk, uint64_t seed, Hooks hooks)
    : rig_(rig), desk_(desk), dice_(seed), hooks_(std::move(hooks)), ids_(rig->size()) {}

void Operator::note_id(const ClusterRig::Member& member) {
  if (const uint64_t id = member.node->member_id()) ids_[member.number] = id;
}

void Operator::later(Step step, uint64_t ns) {
  desk_->at(desk_->now() + ns, [this, step, attempt = attempt_] {
    if (attempt == attempt_) (this->*step)();
  });
}

bool Operator::concerns(size_t member) const {
  return std::find(queue_.begin(), queue_.end(), member) != queue_.end();
}

void Operator::replace(size_t member) {
  if (!concerns(member)) queue_.push_back(member);
  if (queue_.front() == member) begin();
}

// `also_fine`: errors that say that an earlier try has succeeded.
template <typename Request>
void Operator::ask(std::string_view method, const Request& request, const char* also_fine, Step again,
                   Step then) {
  size_t through = dice_.below(rig_->size());
  if (through == queue_.front()) through = (through + 1) % rig_->size();
  auto call = rig_->client().call(rig_->member(through).client_url, method, request, kPatience);
  call->on_over = [this, c = call.get(), also_fine = std::string(also_fine), again, then,
                   attempt = attempt_] {
    if (attempt != attempt_) return;
    if (c->ok() || (c->answered() && also_fine.find(c->text) != std::string::npos))
      return later(then, kMillisecond);
    rig_->timeline.add("operator", "tries again: " + c->text);
    later(again, 200 * kMillisecond);
  };
}

void Operator::begin() {
  owned_ = true;
  ++attempt_;
  learner_ = dice_.chance(500'000);
  rig_->timeline.add("operator", "replaces " + member().name + (learner_ ? " by a learner" : ""));
  hooks_.end(queue_.front());
  remove();
}

void Operator::remove() {
  ask("/etcdserverpb.Cluster/MemberRemove", api::MemberRemoveRequest{.ID = ids_[queue_.front()]},
      "etcdserver: member not found", &Operator::remove, &Operator::add);
}

void Operator::add() {
  const std::string_view url = member().peer_url;
  ask("/etcdserverpb.Cluster/MemberAdd", api::MemberAddRequest{.peerURLs = {&url, 1}, .isLearner = learner_},
      "", &Operator::look, &Operator::start);
}

// A try whose answer was lost may have succeeded, and then the next one is refused, for many reasons.
void Operator::look() {
  const size_t through = (queue_.front() + 1 + dice_.below(rig_->size() - 1)) % rig_->size();
  auto call = rig_->client().call(rig_->member(through).client_url, "/etcdserverpb.Cluster/MemberList",
                                  api::MemberListRequest{.linearizable = true}, kPatience);
  call->on_over = [this, c = call.get(), attempt = attempt_] {
    if (attempt != attempt_) return;
    wire::Arena arena;
    bool added = false;
    if (c->ok()) {
      for (const api::Member& m : c->reply<api::MemberListResponse>(arena).members)
        added = added || (!m.peerURLs.empty() && m.peerURLs[0] == member().peer_url);
    }
    later(added ? &Operator::start : &Operator::add, 200 * kMillisecond);
  };
}

void Operator::start() {
  rig_->set_disk(queue_.front(), plugin::make<test::FaultFiles>());
  member().options.join_existing = true;
  owned_ = false;
  hooks_.start(queue_.front());
  // An earlier try may have added it, and in the other way.
  later(&Operator::promote, 100 * kMillisecond);
}

void Operator::promote() {
  const uint64_t id = member().running() && member().ready ? member().node->member_id() : 0;
  if (id == 0) return later(&Operator::promote, 200 * kMillisecond);
  ask("/etcdserverpb.Cluster/MemberPromote", api::MemberPromoteRequest{.ID = id},
      "etcdserver: can only promote a learner member", &Operator::promote, &Operator::done);
}

void Operator::done() {
  if (!member().ready) return later(&Operator::done, 100 * kMillisecond);
  ++replaced;
  rig_->timeline.add("operator", member().name + " is replaced");
  queue_.pop_front();
  if (!queue_.empty()) begin();
}

}  // namespace quorate::sim
