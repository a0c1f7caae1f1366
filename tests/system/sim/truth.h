// What the cluster's state was at every revision, made from the changes that watches told, and what a request
// has to answer at one: a slow and obvious model of etcd's semantics.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "history.h"

namespace quorate::sim {

class Truth {
 public:
  // Changes of `revision`, which follows the last one; the first is 2. A text: they cannot follow from the
  // state.
  std::string add(int64_t revision, const std::vector<Event>& events);
  int64_t last() const { return last_; }

  const KeyValue* find(const std::string& key, int64_t revision) const;
  std::vector<const KeyValue*> range(const std::string& key, const std::string& end, int64_t revision) const;

  struct Executed {
    Answer answer;
    std::vector<Event> events;
  };
  // Runs a request on the state of `revision`; what it writes gets `revision` + 1.
  Executed execute(const Request& request, int64_t revision) const;

 private:
  using Overlay = std::map<std::string, std::optional<KeyValue>>;
  std::vector<KeyValue> visible(const Op& op, int64_t revision, const Overlay& overlay) const;
  bool holds(const Comparison& comparison, int64_t revision) const;

  struct Version {
    int64_t revision;
    std::optional<KeyValue> kv;
  };
  std::map<std::string, std::vector<Version>> keys_;
  int64_t last_ = 1;
};

}  // namespace quorate::sim
