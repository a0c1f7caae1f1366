// The warnings that a plot or a table carries, because it is read without the report.
#pragma once

#include "compare/comparison.h"

namespace quorate::bench {

// Sentences about the whole comparison, these workloads and their runs, failed ones included. Of warnings
// that differ only in their numbers, the first is quoted and the others are counted.
std::vector<std::string> warnings_about(const Comparison& comparison, const std::set<size_t>& workloads,
                                        bool shows_disk_space);

// Lines of at most `width` bytes. A longer word has a line of its own.
std::vector<std::string> wrapped(const std::string& text, size_t width);

}  // namespace quorate::bench
