// Tables for other documents. Every cell stays text.
#pragma once

#include "compare/comparison.h"

namespace quorate::bench {

// With their names.
std::vector<std::pair<std::string, Table>> tables_of(const Comparison& comparison);

std::string to_markdown(const Table& table);
std::string to_latex(const Table& table);  // a tabular that needs no package

}  // namespace quorate::bench
