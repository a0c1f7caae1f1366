// Tables for other documents. Every cell stays text.
#pragma once

#include "compare/comparison.h"

namespace quorate::bench {

struct NamedTable {
  std::string name;
  Table table;
  std::vector<std::string> warnings;
};

std::vector<NamedTable> tables_of(const Comparison& comparison);

// The warnings stand below the table.
std::string to_markdown(const Table& table, const std::vector<std::string>& warnings = {});
// A tabular that needs no package.
std::string to_latex(const Table& table, const std::vector<std::string>& warnings = {});

}  // namespace quorate::bench
