// Applies the members, clients, ports and names of a command line to the record. No I/O.
#pragma once

#include <set>

#include "tools/ctl/command.h"
#include "tools/ctl/setup/record.h"

namespace quorate::ctl::setup {

struct Request {
  std::set<std::string> named;     // the holders that need a folder
  std::set<std::string> reissued;  // the members whose certificates get other names
  bool founds_cluster = false;
};

// Asking for the same again changes nothing. Throws Failure.
Request apply_request(const Arguments& arguments, Record* record);

int64_t number_between(const Arguments& arguments, const std::string& flag, int64_t min, int64_t max);
Holder& holder_named(Record& record, const std::string& name);

}  // namespace quorate::ctl::setup
