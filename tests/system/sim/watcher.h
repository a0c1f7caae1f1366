// A watch as an application sees it: it goes on from stream to stream, and from member to member.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "history.h"
#include "support/cluster_rig.h"

namespace quorate::sim {

// Its streams' records are in `history->watches`. Lives on the client's machine.
class Watcher : public std::enable_shared_from_this<Watcher> {
 public:
  struct What {
    std::string key, end;
    int64_t start = 0;  // 0: from now on
    bool previous = false;
    bool progress = false;
  };
  using Learn = std::function<void(const std::vector<Event>&, size_t member)>;
  using PickMember = std::function<size_t()>;
  Watcher(test::ClusterRig* rig, History* history, What what, PickMember pick, Learn learn);

  void open();
  void stop();
  // Everything that it has to deliver is delivered up to that revision.
  bool reached(int64_t revision) const;
  const What& what() const { return what_; }

 private:
  void on_answer(std::string_view message);
  void on_over();
  WatchRecord& record() { return history_->watches[record_]; }

  test::ClusterRig* const rig_;
  History* const history_;
  What what_;
  const PickMember pick_;
  const Learn learn_;
  plugin::Ref<test::RemoteCall> call_;
  size_t record_ = 0;
  bool stopped_ = false;
};

}  // namespace quorate::sim
