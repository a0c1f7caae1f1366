#include "watcher.h"

#include "api_values.h"

namespace quorate::sim {

Watcher::Watcher(test::ClusterRig* rig, History* history, What what, PickMember pick, Learn learn)
    : rig_(rig),
      history_(history),
      what_(std::move(what)),
      pick_(std::move(pick)),
      learn_(std::move(learn)) {}

void Watcher::open() {
  if (stopped_) return;
  record_ = history_->watches.size();
  WatchRecord& r = history_->watches.emplace_back();
  r.key = what_.key;
  r.end = what_.end;
  r.previous = what_.previous;
  r.start = what_.start;
  r.member = pick_();
  r.began = ++history_->order;
  r.process = rig_->member(r.member).starts;
  call_ = rig_->client().open(rig_->member(r.member).client_url, "/etcdserverpb.Watch/Watch");
  call_->on_answer = [self = shared_from_this()](std::string_view message) { self->on_answer(message); };
  call_->on_over = [self = shared_from_this()] { self->on_over(); };
  const api::WatchCreateRequest create{.key = what_.key,
                                       .range_end = what_.end,
                                       .start_revision = what_.start,
                                       .progress_notify = what_.progress,
                                       .prev_kv = what_.previous};
  api::WatchRequest request;
  request.set_create_request(&create);
  call_->send(request);
}

void Watcher::stop() {
  stopped_ = true;
  if (auto call = std::exchange(call_, {})) call->cancel();
}

void Watcher::on_answer(std::string_view message) {
  wire::Arena arena;
  api::WatchResponse response;
  if (stopped_ || wire::decode(&response, message, arena) != wire::DecodeError::kNone) return;
  WatchRecord& r = record();
  if (response.created) {
    r.created = true;
    if (response.canceled || r.process != rig_->member(r.member).starts) r.process = 0;
    r.created_at = response.header->revision;
    if (!response.canceled) return;
  }
  if (response.canceled) {
    r.compacted = response.compact_revision;
    if (auto call = call_) call->cancel();
    return;
  }
  r.batches.push_back({++history_->order, rig_->time.now(), response.header->revision, events_of(response)});
  if (learn_) learn_(r.batches.back().events, r.member);
}

void Watcher::on_over() {
  if (stopped_) return;
  call_ = {};
  // What it was promised stays promised: a start that the server chose is kept, too.
  what_.start = record().next();
  test::Machine& machine = rig_->client_machine();
  machine.at(machine.now() + 50 * kMillisecond, [self = shared_from_this()] { self->open(); });
}

bool Watcher::reached(int64_t revision) const {
  const WatchRecord& r = history_->watches[record_];
  if (stopped_) return true;
  if (!r.created) return false;
  const int64_t next = r.next();
  for (auto at = history_->revisions.lower_bound(next); at != history_->revisions.end(); ++at) {
    if (at->first > revision) break;
    for (const Event& e : at->second.events) {
      if (in_range(e.kv.key, what_.key, what_.end)) return false;
    }
  }
  return true;
}

}  // namespace quorate::sim
