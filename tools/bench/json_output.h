// Everything that is written as JSON, including the data of the HTML report.
#pragma once

#include <string>

#include "compare/comparison.h"
#include "result.h"

namespace quorate::bench {

std::string result_json(const std::string& command, const Result& result);
std::string manifest_json(const Comparison& comparison);
std::string report_html(const Comparison& comparison);

// The message and the error of a server's JSON log line. Any other line is returned as it is.
std::string plain_log_line(const std::string& line);

}  // namespace quorate::bench
