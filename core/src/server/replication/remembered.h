// What other members have acknowledged, to this one or to its leader: the other half of promises.h.
//
// It is kept in the log's metadata, a little behind the times, so that it outlives a restart of the whole
// cluster. To know less than was promised is never wrong.
//
// [loop]
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "peer/hello.h"

namespace quorate::server {

class Remembered {
 public:
  void add(MemberId member, const peer::Promised& promised);
  // Nothing where nothing is known.
  peer::Promised of(MemberId member) const;
  void forget(MemberId member) { known_.erase(member); }

  // For wal::Metadata::config: " knows", a member, a term and an index, for each.
  std::string note() const;
  // Whatever stands before these is passed over.
  void recall(std::string_view note);

 private:
  std::map<MemberId, peer::Promised> known_;
};

}  // namespace quorate::server
