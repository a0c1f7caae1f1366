// Who the members are, as the replicated state knows it: ids, names, URLs; and the cluster's version.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "peer/hello.h"
#include "quorate/plugin/base.h"

namespace quorate::server {

struct MemberInfo {
  uint64_t id = 0;
  std::string name;  // empty until it has started
  std::vector<std::string> peer_urls;
  std::vector<std::string> client_urls;
  bool is_learner = false;
  // Of its log: tells a data directory that was wiped, or is another's copy, from the one that joined. Empty
  // until it has started.
  std::string node_id;
  friend bool operator==(const MemberInfo&, const MemberInfo&) = default;
};

class Membership {
 public:
  uint64_t cluster_id = 0;
  uint64_t self = 0;
  std::string cluster_version;  // "3.7.0"; empty: not decided yet

  const std::map<uint64_t, MemberInfo>& members() const { return members_; }
  const MemberInfo* find(uint64_t id) const {
    auto at = members_.find(id);
    return at == members_.end() ? nullptr : &at->second;
  }
  void set(MemberInfo info) { members_[info.id] = std::move(info); }
  // For good: an id is never used again. `shared`: where the log ended that it had in common with those that
  // were forced to go on without it.
  void remove(uint64_t id, peer::Promised shared = {}) {
    members_.erase(id);
    removed_.insert({id, shared});
  }
  const std::map<uint64_t, peer::Promised>& removed() const { return removed_; }
  // Forgets who is a member; who this one is stays.
  void clear() {
    members_.clear();
    removed_.clear();
    cluster_version.clear();
  }

 private:
  std::map<uint64_t, MemberInfo> members_;
  std::map<uint64_t, peer::Promised> removed_;
};

// The bytes of a member's meta record: api::Member, protobuf, with a field of our own behind etcd's.
std::string encode_member(const MemberInfo&);
// False: malformed.
bool decode_member(std::string_view bytes, MemberInfo* out);

}  // namespace quorate::server
