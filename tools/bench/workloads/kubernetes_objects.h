// Values with the structure and size of serialised pods, node leases and events: mostly field names and text
// that replicas share, with random ids in between.
#pragma once

#include <string>
#include <vector>

#include "base.h"

namespace quorate::bench {

// A text whose placeholders are filled anew for each value.
class Template {
 public:
  explicit Template(std::string text);
  size_t size() const { return text_.size(); }
  void append_to(std::string& out, Random& random) const;

 private:
  std::string text_;
  std::vector<size_t> holes_;
};

std::string application_name(Random& random);
// The pods of one deployment. They get more containers until they have about `size` bytes.
Template pod_template(const std::string& space, const std::string& app, uint64_t size, Random& random);
Template lease_template();
Template event_template();

}  // namespace quorate::bench
