// Scripts and alert rules search etcd's log for its phrases. Where a member logs the same event in other
// words, the line also has etcd's phrase, in a field of its own. docs/start/from-etcd.md lists them.
#pragma once

#include <string_view>

#include "telemetry/log.h"

namespace quorate::telemetry {

// Returns that field. An empty phrase leaves it out of the line.
inline LogField etcd_phrase(std::string_view phrase) { return LogField::if_present("etcd-msg", phrase); }

}  // namespace quorate::telemetry
