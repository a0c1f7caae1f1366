// The limits file at the top of the directory, and its copies in the members' folders, which are installed by
// hand with the rest of such a folder. Errors are thrown as Failure.
//
// Beside each copy lies the text that it was given last. A copy that differs from that was edited, and is
// never overwritten. The playbooks apply the same rule.
#pragma once

#include <filesystem>

#include "tools/ctl/setup/settings.h"

namespace quorate::ctl::setup {

inline constexpr char kLimitsFile[] = "limits.toml";

struct LimitsUpdate {
  bool is_adopted = false;   // the file at the top is new, and was made from the members' files
  bool is_lost = false;      // the file at the top is gone, and only its copies are left
  bool has_changed = false;  // a member's copy was replaced by another text
  // The members' files that disagree, if there is no file at the top. Otherwise the edited copies.
  std::vector<std::string> differing;
};

// Makes the file at the top if there has never been one and the members' files agree, and then updates the
// copies.
LimitsUpdate update_limits(const std::filesystem::path& directory, Record& record);
// Returns the files for the folder of a new member.
Files first_limits(const std::filesystem::path& directory);

}  // namespace quorate::ctl::setup
