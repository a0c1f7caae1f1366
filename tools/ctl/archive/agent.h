// Chooses the timeline to record, stands by for other agents, and expires old objects.
#pragma once

#include "tools/ctl/archive/recorder.h"

namespace quorate::ctl::archive {

// [serial] The environment is borrowed.
class Agent {
 public:
  // Throws Failure if the source or the store is unusable.
  explicit Agent(Environment& environment);

  // Does what is due; call it often. False after a stop request, once what was received has been stored.
  bool step();

 private:
  void choose_timeline();
  // Nothing if the timeline cannot be continued.
  std::optional<Tip> tip_of(const Timeline& timeline, const Header& last) const;
  void record(Tip tip);
  void expire_if_due();

  Environment& env_;
  const std::unique_ptr<Source> source_ = env_.open_source(env_.stop);
  uint64_t cluster_id_ = 0;
  uint64_t timeline_ = 0;                  // the latest that it has tried to record
  std::optional<Recorder::End> end_;       // and how that ended
  std::string seen_;                       // the last object, while it waits for another agent to stop
  int64_t choose_at_ = 0, expire_at_ = 0;  // on the steady clock
  std::optional<Recorder> recorder_;
  std::future<void> expiry_;
};

}  // namespace quorate::ctl::archive
