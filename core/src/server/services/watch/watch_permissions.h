// Checks the watches of one Watch call again after users, roles or a plugin's policy have changed. A watch
// that is no longer permitted is cancelled, and gets no further event. A change of the user's password ends
// the whole call.
//
// Tools edit a role by revoking a permission and then granting another. So a watch that may be in the middle
// of such an edit is first suspended, for up to 5 s. It gets no events meanwhile, and misses none if it
// resumes.
//
// [loop] A WatchPermissions is a temporary view of the call. Its state is in the call's WatchExtras.
#pragma once

#include <map>
#include <optional>
#include <string_view>

#include "base/lazy.h"
#include "server/rpc/call.h"
#include "watch/stream.h"

namespace quorate::server {

struct WatchExtras;

class WatchPermissions {
 public:
  class State {
   public:
    bool has_suspended_watches() const { return !suspended_until_ns_.empty(); }

   private:
    friend class WatchPermissions;
    std::map<int64_t, uint64_t> suspended_until_ns_;  // by watch ID
    uint64_t last_timer_ns_ = 0;                      // watches that are suspended together share a timer
  };

  // REQUIRES: the call has not ended.
  WatchPermissions(StreamCall& call, watch::Stream& stream, Lazy<WatchExtras>& extras)
      : call_(call), stream_(stream), extras_(extras) {}

  // Checks a few watches, from that ID on, and may end the call. Returns the ID to go on with, if there is
  // one.
  std::optional<int64_t> check_some(int64_t first_id);
  // Forgets the watch's suspension, and returns whether it had one.
  bool end_suspension(int64_t id);

 private:
  bool suspend(int64_t id, std::string_view key, std::string_view range_end);

  StreamCall& call_;
  watch::Stream& stream_;
  Lazy<WatchExtras>& extras_;
};

}  // namespace quorate::server
