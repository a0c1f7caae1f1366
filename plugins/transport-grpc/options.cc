#include "options.h"

#include <iterator>

#include "quorate/plugin/options.h"

namespace quorate::grpc {
namespace {

struct Rule {
  const char* name;
  bool is_size;  // and so may end in KiB, MiB or GiB
  uint32_t Options::*field;
  uint32_t least;
  uint32_t most;
};

constexpr Rule kRules[] = {
    {"header-table-size", true, &Options::header_table_size, 0, 1u << 16},
    // RFC 9113 6.9.2: a window is at most 2^31-1. The floor keeps one whole frame in flight.
    {"stream-window", true, &Options::stream_window, 16u << 10, 1u << 30},
    {"connection-window", true, &Options::connection_window, 65535, 1u << 30},
    {"share-threshold", true, &Options::share_threshold, 256, 1u << 20},
    {"reset-burst", false, &Options::reset_burst, 1, 1u << 30},
    {"reset-rate", false, &Options::reset_rate, 1, 1u << 30},
    {"noise-burst", false, &Options::noise_burst, 100, 1u << 30},
    {"noise-rate", false, &Options::noise_rate, 1, 1u << 30},
};

}  // namespace

plugin::Status parse_options(plugin::View<plugin::Option> given, Options* into) {
  Options parsed;
  uint64_t values[std::size(kRules)];
  plugin::OptionTable table;
  for (size_t i = 0; i < std::size(kRules); ++i) {
    const Rule& rule = kRules[i];
    values[i] = parsed.*rule.field;
    if (rule.is_size)
      table.size(rule.name, &values[i], rule.least, rule.most);
    else
      table.integer(rule.name, &values[i], rule.least, rule.most);
  }
  if (plugin::Status status = table.apply(given); !status.ok()) return status;
  for (size_t i = 0; i < std::size(kRules); ++i) parsed.*kRules[i].field = static_cast<uint32_t>(values[i]);
  if (into != nullptr) *into = parsed;
  return {};
}

}  // namespace quorate::grpc
