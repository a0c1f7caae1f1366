// Everything that is written as JSON, including the data of the HTML report.
#pragma once

#include <string>

#include "compare/comparison.h"
#include "result.h"

namespace quorate::bench {

std::string result_json(const std::string& command, const Result& result);
std::string manifest_json(const Comparison& comparison);
std::string report_html(const Comparison& comparison);

}  // namespace quorate::bench
