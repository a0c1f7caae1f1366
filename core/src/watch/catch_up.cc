#include "watch/catch_up.h"

#include <algorithm>

#include "base/assert.h"
#include "base/buggify.h"
#include "telemetry/log.h"
#include "watch/replay.h"
#include "watch/stream.h"

namespace quorate::watch {
namespace {

// The largest estimates of the first two lanes.
constexpr uint64_t kNearBytes = 256u << 10, kMiddleBytes = 8u << 20;
constexpr uint64_t kFullLoad = kNearBytes;  // a lane starts reads until their loads reach it
constexpr uint64_t kMinReadEstimate = 1024;
constexpr uint64_t kReadBytes = 2u << 20;  // of values, and as much of previous values
constexpr size_t kStepsPerIteration = 256;
// What one read gives to other watchers than those whose turn it is.
constexpr size_t kMaxSharers = 1024, kMaxSharedEvents = 128u << 10;
// While no more streams than this wait for their clients, each may prepare its next response meanwhile.
constexpr uint64_t kMaxStreamsAhead = 4;
constexpr uint64_t kRetryNs = 100'000'000;

void dequeue(Lag& lag) {
  lag.in_queue.unlink();
  lag.in_index.unlink();
}

}  // namespace

struct CatchUp::Read {
  Position position;
  uint64_t began_ns = 0;
  uint64_t load = 0;
  bool is_long = false;            // of a long replay, and not finished within start_read()
  LagQueue watchers;               // whose turn it is
  std::shared_ptr<Replay> replay;  // null: finished
};

CatchUp::CatchUp(const Runtime& runtime, const Options& options, EventSource& source, SendRounds& rounds)
    : runtime_(runtime),
      options_(options),
      source_(source),
      rounds_(rounds),
      kept_(runtime.executor, options.recent_ns) {}

Position CatchUp::PositionOf::operator()(const Lag& lag) const {
  const Watcher& w = lag.watcher;
  return {reinterpret_cast<uintptr_t>(w.group), w.options(), w.next()};
}

void CatchUp::add(Watcher& watcher) {
  QUORATE_ASSERT(watcher.pending().empty() && !watcher.is_queued(), "a watcher is queued once");
  arrivals_.push_back(*watcher.lag);
  schedule();
}

void CatchUp::resume(Stream& stream) {
  for (size_t i = 0; stream.queues() != nullptr && i < kCatchUpLanes; ++i) {
    StreamQueue& queue = (*stream.queues())[i];
    if (queue.watchers.empty()) continue;
    queue.has_credit = true;
    if (!queue.in_lane.is_linked()) lanes_[i].streams.push_back(queue);
    schedule();
  }
}

void CatchUp::on_previous_read() {
  if (await_previous_.empty()) return;
  arrivals_.splice(arrivals_.end(), await_previous_);
  schedule();
}

void CatchUp::restart() {
  kept_.clear();
  for (Lane& lane : lanes_) {
    for (const auto& read : lane.reads) arrivals_.splice(arrivals_.end(), read->watchers);
    lane.reads.clear();
  }
  schedule();
}

void CatchUp::schedule() {
  if (std::exchange(is_scheduled_, true)) return;
  runtime_.executor->post(scope_.guard([this] {
    is_scheduled_ = false;
    run();
  }));
}

void CatchUp::run() {
  if (source_.hold_back()) return;
  for (size_t step = 0; step < kStepsPerIteration && !arrivals_.empty(); ++step) {
    Lag& lag = arrivals_.front();
    dequeue(lag);
    if (const uint64_t estimate = settle_or_estimate(lag.watcher)) enqueue(lag, lane_for(lag, estimate));
  }
  if (!arrivals_.empty()) schedule();
  for (Lane& lane : lanes_) serve(lane);
}

void CatchUp::serve(Lane& lane) {
  // A read from memory finishes at once. It counts until here, which bounds the work of a loop iteration.
  std::erase_if(lane.reads, [](const auto& read) { return read->replay == nullptr; });
  lane.load = 0;
  for (const auto& read : lane.reads) lane.load += read->load;

  for (size_t step = 0; !lane.streams.empty() && lane.load < kFullLoad; ++step) {
    if (step == kStepsPerIteration) return schedule();
    StreamQueue& queue = lane.streams.front();
    queue.in_lane.unlink();
    const bool has_credit = std::exchange(queue.has_credit, false);
    if (queue.watchers.empty()) continue;
    Lag& lag = queue.watchers.front();
    Stream& stream = *lag.watcher.stream;
    const bool reads_ahead = rounds_.blocked_streams() <= kMaxStreamsAhead && stream.may_read_ahead() &&
                             !follows_recent(lag.watcher);
    if (stream.is_blocked() && !has_credit && !reads_ahead) continue;  // until resume()
    lane.streams.push_back(queue);

    const uint64_t estimate = settle_or_estimate(lag.watcher);
    if (estimate == 0) continue;
    const bool must_wait = lag.watcher.replays() && !stream.sink().may_replay(0);
    lag.is_paced = lag.is_paced || must_wait;
    if (Lane& other = lane_for(lag, estimate); &other != &lane) {
      enqueue(lag, other);
    } else if (must_wait) {
      stream.sink().release_grant();
      pace(queue);
    } else if (stream.sink().has_room(std::min(estimate, kSmallResponseBytes))) {
      start_read(lag, lane, estimate);
    } else {
      stream.block(true);
      queue.in_lane.unlink();
    }
  }
}

// Returns the bytes to read for the watcher. 0: it needed no read, and has left its queue.
uint64_t CatchUp::settle_or_estimate(Watcher& watcher) {
  const mvcc::Store& store = source_.store();
  if (watcher.next() < store.compacted()) {
    if (watcher.stream->is_busy()) return kMinReadEstimate;
    watcher.stream->cancel_compacted(watcher);
    return 0;
  }
  if (!watcher.stream->is_blocked() && serve_from_recent(watcher)) return 0;
  const uint64_t estimate = store.estimate_changes(WatchedChanges(watcher).query());
  if (estimate != 0) return estimate;
  sync(watcher);
  watcher.stream->release_grant_if_idle();
  return 0;
}

// Gives the watcher what it lacks from memory: all of it, or up to a previous value that is being read, or
// one response. False: it must read history.
//
// Each watcher looks at every event, so thousands of them, as after another member's end, would keep the loop
// busy for seconds. Beyond some looks the others read from the store, which finds events by their keys.
bool CatchUp::serve_from_recent(Watcher& w) {
  if (const uint64_t now = now_ns(); now >= next_looks_ns_) {
    looks_ = options_.recent_looks;
    next_looks_ns_ = now + options_.recent_looks_ns;
  }
  const int64_t kept_from = source_.recent().from();
  if (w.next() < kept_from || buggify("watch: recent events are forgotten")) return false;
  const RecentEvents& recent = source_.recent();
  const auto begin = recent.find(w.next());
  if (static_cast<uint64_t>(recent.end() - begin) > looks_) return false;

  const auto is_wanted = [&](const RecentEvents::Entry& entry) {
    return w.wants(*entry.event) && w.group->keys.contains(entry.key);
  };
  uint64_t bytes = 0;
  const auto stop = std::find_if(begin, recent.end(), [&](const RecentEvents::Entry& entry) {
    --looks_;
    if (!is_wanted(entry)) return false;
    const uint64_t size = w.size_of(*entry.event);
    return size == 0 || (bytes += size) > options_.pending_bytes;
  });
  auto end = stop;
  if (stop != recent.end()) {
    if (w.replays()) return false;  // it expects one response
    end = recent.find(stop->event->revision);
    const bool is_too_much = w.size_of(*stop->event) != 0;
    if (is_too_much ? std::none_of(begin, end, is_wanted) : !stop->event->awaits_previous) return false;
  }
  StreamSink& sink = w.stream->sink();
  if (bytes > kSmallResponseBytes && sink.takes_only_pieces(bytes)) return false;
  if (bytes != 0 && w.replays() && (bytes > sink.max_replay_bytes() || !sink.may_replay(bytes))) return false;

  dequeue(*w.lag);
  for (auto at = begin; at != end; ++at) {
    if (is_wanted(*at)) rounds_.add_event(w, at->event);
  }
  if (end == recent.end()) {
    sync(w);
  } else {
    w.advance_to(end->event->revision);
    w.lag->since_ns = std::max(w.lag->since_ns, end->at_ns);
  }
  rounds_.forget_packs();
  w.stream->release_grant_if_idle();
  if (w.synced() || !w.pending().empty()) return true;
  await_previous_.push_back(*w.lag);
  if (!w.stream->has_dirty()) sink.release_grant();
  return true;
}

CatchUp::Lane& CatchUp::lane_for(const Lag& lag, uint64_t estimate) {
  if (lag.is_paced && lag.watcher.replays()) return lanes_.back();
  if (estimate > kMiddleBytes) return lanes_[2];
  return lanes_[estimate > kNearBytes || lag.is_underestimated ? 1 : 0];
}

void CatchUp::enqueue(Lag& lag, Lane& lane) {
  dequeue(lag);
  StreamQueue& queue = lag.watcher.stream->queue(static_cast<size_t>(&lane - lanes_.data()));
  queue.watchers.push_back(lag);
  waiting_.insert(lag);
  if (!queue.in_lane.is_linked()) lane.streams.push_back(queue);
  schedule();
}

// A long read takes some MiB, so a small member has fewer of them.
uint64_t CatchUp::load_of_read(const Lane& lane, uint64_t estimate) const {
  constexpr uint64_t kMaxLongReads = 4;
  if (&lane == lanes_.data()) return std::max(estimate, kMinReadEstimate);
  return kFullLoad / std::clamp<uint64_t>(options_.held_recent_bytes / (2 * kReadBytes), 1, kMaxLongReads) +
         1;
}

// Serves the watcher from a kept read, or adds it to one in flight. False: there is neither.
bool CatchUp::share_read(Lag& lag, Lane& lane, uint64_t estimate) {
  constexpr uint64_t kSharersPerRead = 16;
  Watcher& watcher = lag.watcher;
  const Position position = PositionOf()(lag);
  const uint64_t load = load_of_read(lane, estimate);
  // A compaction at the watcher's revision has taken the previous values. And a short replay is sent as one
  // response, which a read from before the watcher's creation cannot fill.
  const KeptReads::Ref kept = watcher.next() > source_.store().compacted() ? kept_.find(position) : nullptr;
  if (kept != nullptr &&
      (kept->current >= lag.replays_until || estimate > watcher.stream->response_limit())) {
    lane.load += load;
    deliver(*kept, watcher, true);
    schedule();
    return true;
  }
  for (const auto& read : lane.reads) {
    // Without watchers, the group that the position names may be gone.
    if (read->watchers.empty() || read->position != position) continue;
    const uint64_t share = &lane == lanes_.data() ? load : load / kSharersPerRead;
    read->load += share;
    lane.load += share;
    read->watchers.push_back(lag);
    return true;
  }
  return false;
}

void CatchUp::start_read(Lag& lag, Lane& lane, uint64_t estimate) {
  dequeue(lag);
  const Watcher& watcher = lag.watcher;
  const uint64_t allowed = watcher.replays() ? watcher.stream->sink().max_replay_bytes() : UINT64_MAX;
  const bool is_limited = allowed < watcher.stream->response_limit();
  const bool is_near = &lane == lanes_.data(), is_paced = is_limited || &lane == &lanes_.back();
  if (!is_limited && share_read(lag, lane, estimate)) return;

  Read& read = *lane.reads.emplace_back(std::make_shared<Read>());
  read.position = PositionOf()(lag);
  read.began_ns = now_ns();
  read.load = load_of_read(lane, estimate);
  lane.load += read.load;
  read.watchers.push_back(lag);
  const Replay::Limits limits{
      .total_bytes = std::min(watcher.stream->response_limit(), is_near ? kNearBytes : UINT64_MAX),
      .read_bytes = is_paced ? std::min(kNearBytes, allowed) : kReadBytes * (watcher.previous ? 2 : 1)};
  const auto may_continue = [&lane, &read, is_paced] {
    const auto waits = [](const StreamQueue& queue) { return !queue.watchers.empty(); };
    return !is_paced && !read.watchers.empty() &&
           std::none_of(lane.streams.begin(), lane.streams.end(), waits);
  };
  read.replay = std::make_shared<Replay>(*runtime_.executor, source_.store(), watcher, limits, may_continue,
                                         [this, &read] { finish_read(read); });
  read.replay->start();
  read.is_long = !is_near;
  if (!is_near && read.replay == nullptr) lane.load = kFullLoad;  // from memory, so the loop did all the work
}

void CatchUp::finish_read(Read& read) {
  if (read.replay->is_damaged()) {
    on_damaged_history(read);
  } else if (!read.replay->error().empty()) {
    if (failed_.empty())
      log_error(runtime_.log, "watchers cannot read history", {{"error", read.replay->error()}});
    retry_later(read.watchers);
  } else if (!read.watchers.empty()) {
    const std::span<const EventRef> events = read.replay->events();
    const auto finished = std::make_shared<const FinishedRead>(FinishedRead{read.position,
                                                                            read.replay->end(),
                                                                            read.replay->current(),
                                                                            read.began_ns,
                                                                            {events.begin(), events.end()}});
    const auto& group = read.watchers.front().watcher.group->watchers;
    const uint64_t budget = options_.held_recent_bytes;
    if (&group.front() != &group.back())
      kept_.add(finished, budget - std::min(budget, source_.recent().bytes()));
    const std::vector<Watcher*> sharers = find_sharers(*finished);
    while (!read.watchers.empty()) deliver(*finished, read.watchers.front().watcher, true);
    for (Watcher* sharer : sharers) {
      if (!sharer->stream->is_blocked()) deliver(*finished, *sharer, false);
    }
  }
  read.replay = nullptr;
  schedule();
  // The next read then runs beside the rest of this loop iteration, which is long on a busy member.
  if (read.is_long) run();
}

// The store has reported the damage. A member that can be repaired ends its streams before the one retry, and
// their clients resume elsewhere. Otherwise the watch ends as compacted: clients react to that by listing
// again, whereas Go's client reports no error for any other cancellation.
void CatchUp::on_damaged_history(Read& read) {
  LagQueue retried;
  while (!read.watchers.empty()) {
    Lag& lag = read.watchers.front();
    Stream& stream = *lag.watcher.stream;
    dequeue(lag);
    if (!std::exchange(lag.has_met_damage, true) || stream.is_busy()) {
      retried.push_back(lag);
    } else {
      stream.cancel_damaged(lag.watcher);
    }
  }
  if (!retried.empty()) retry_later(retried);
}

// The waiting watchers whose next revision the read covers. With many groups, it would no longer be kept when
// their turn comes.
std::vector<Watcher*> CatchUp::find_sharers(const FinishedRead& read) {
  const auto [group, options, from] = read.from;
  const Position end{group, options, read.end};
  const size_t limit = std::min(kMaxSharers, kMaxSharedEvents / (read.events.size() + 1));
  std::vector<Watcher*> sharers;
  for (auto at = waiting_.lower_bound({group, options, std::max(from, source_.store().compacted())});
       at != waiting_.end() && PositionOf()(*at) < end && sharers.size() < limit; ++at)
    sharers.push_back(&at->watcher);
  return sharers;
}

// Gives the watcher as many whole revisions as fit into one response.
void CatchUp::deliver(const FinishedRead& read, Watcher& watcher, bool is_its_turn) {
  Stream& stream = *watcher.stream;
  Lag& lag = *watcher.lag;
  const std::span<const EventRef> events = read.events;
  const auto first = std::partition_point(events.begin(), events.end(),
                                          [&](const EventRef& e) { return e->revision < watcher.next(); });
  const uint64_t limit = stream.response_limit();
  uint64_t bytes = 0;
  const auto excess = std::find_if(first, events.end(), [&](const EventRef& event) {
    return (bytes += event->plain.size()) > limit || buggify("watch: a large revision");
  });
  // A sharer keeps its place in the queue unless it is served now.
  if (!is_its_turn && !stream.sink().has_room(std::min(bytes, limit))) return stream.block(true);
  if (!is_its_turn && watcher.replays() && bytes > stream.sink().max_replay_bytes()) return;
  const bool must_wait = bytes != 0 && watcher.replays() &&
                         !stream.sink().may_replay(excess == first ? bytes : std::min(bytes, limit));
  if (must_wait && !is_its_turn) return;

  dequeue(lag);
  if (must_wait) return add(watcher);
  const int64_t end = excess == events.end() ? read.end : (*excess)->revision;
  for (auto at = first; at != events.end() && (*at)->revision < end; ++at) watcher.add_event(*at);
  watcher.keeps_pending = is_its_turn && !watcher.pending().empty();
  watcher.advance_to(end);
  lag.needs_pieces = excess != events.end() && watcher.pending().empty();
  lag.has_met_damage = false;
  lag.is_underestimated = end <= read.current;
  if (end > read.current) lag.since_ns = std::max(lag.since_ns, read.began_ns);

  const bool has_response = lag.needs_pieces || !watcher.pending().empty();
  if (watcher.next() >= source_.next_whole())
    sync(watcher);
  else if (!has_response)
    add(watcher);
  if (!has_response) return stream.sink().release_grant();
  stream.mark_dirty(watcher);
  if (!stream.is_blocked()) stream.send_dirty();
}

void CatchUp::pace(StreamQueue& queue) {
  const bool has_timer = !paced_.empty();
  queue.in_lane.unlink();
  paced_.push_back(queue);
  if (has_timer) return;
  scope_.after(kRetryNs, [this] {
    lanes_.back().streams.splice(lanes_.back().streams.end(), paced_);
    schedule();
  });
}

void CatchUp::retry_later(LagQueue& watchers) {
  for (Lag& lag : watchers) lag.watcher.stream->sink().release_grant();
  const bool has_timer = !failed_.empty();
  failed_.splice(failed_.end(), watchers);
  if (has_timer) return;
  scope_.after(kRetryNs, [this] {
    arrivals_.splice(arrivals_.end(), failed_);
    schedule();
  });
}

}  // namespace quorate::watch
