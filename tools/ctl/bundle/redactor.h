// Takes out of a support bundle what must not leave the operator's site (docs/adr/0058-support-bundle.md).
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <string_view>

#include "inspect.pb.h"
#include "tools/ctl/status/cluster.h"

namespace quorate::ctl::bundle {

// [thread-safe] Replaces names with numbers, such as "caller-1". One object gives a name the same number
// wherever it occurs. The numbers count the names in the order of their appearance, and tell nothing else.
class Redactor {
 public:
  // With `keeps_names`, callers, prefixes and the subjects of certificates stay. Nothing else changes.
  explicit Redactor(bool keeps_names) : keeps_names_(keeps_names) {}
  bool keeps_names() const { return keeps_names_; }

  // Rewrites a page of metrics. A label keeps its value only if it is known to be harmless, and a line that
  // cannot be parsed is replaced with a comment.
  std::string metrics(std::string_view page);
  void load(quoratepb::LoadResponse* report);

 private:
  std::string label(const std::string& label_name, const std::string& value);
  std::string name(const char* kind, const std::string& text);
  std::string number(const char* kind, const std::string& text);

  const bool keeps_names_;
  std::mutex mutex_;
  std::map<std::string, std::map<std::string, size_t>> numbers_;  // by kind, then by text
};

// Removes the user, the password and the query from the URLs in `text`. A password may hold any character, so
// this removes everything between the first "://" and the last "@", even if several URLs lie there. It
// also removes the user from a standby's report of a failed login.
std::string without_credentials(std::string text);
// Does that to every URL and error text.
void remove_credentials(status::Cluster* cluster);

}  // namespace quorate::ctl::bundle
