// What `member replace` needs to go on after an interruption: the cluster forgets the name and the URLs of a
// removed member. It is a file in the user's state directory.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

namespace quorate::ctl::members {

struct Replacement {
  uint64_t old_id = 0;  // 0: the command has promoted the new member, and has yet to report that
  std::vector<std::string> peer_urls;  // of the new member
};

class Journal {
 public:
  Journal(uint64_t cluster_id, const std::string& name);

  std::optional<Replacement> read() const;
  void write(const Replacement& replacement) const;  // throws Failure
  void remove() const;

 private:
  const std::filesystem::path path_;
};

}  // namespace quorate::ctl::members
