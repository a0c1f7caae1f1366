// Everything that is written as JSON, including the data of the HTML report.
#pragma once

#include <string>

#include "compare/comparison.h"
#include "result.h"

namespace quorate::bench {

std::string result_json(const std::string& command, const Result& result);
std::string manifest_json(const Comparison& comparison);
std::string report_html(const Comparison& comparison);

// What a child process has measured, as one line.
std::string sample_json(const Sample& sample);
void read_sample(const std::string& line, Sample& sample);

// Both read the file of a manifest, and throw UsageError if it is none.
std::vector<std::string> arguments_of_manifest(const std::string& path);
std::vector<std::string> differences_from(const std::string& path, const Comparison& comparison);

// With a replacement character for each invalid byte.
std::string valid_utf8(const std::string& text);

// The message and the error of a server's JSON log line. Any other line is returned as it is.
std::string plain_log_line(const std::string& line);

}  // namespace quorate::bench
