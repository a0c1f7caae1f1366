#include "options.h"

#include <iterator>

#include "quorate/plugin/options.h"

namespace quorate::grpc {

plugin::Status parse_options(plugin::View<plugin::Option> given, Options* into) {
  Options parsed;
  plugin::OptionTable table;
  table.size("header-table-size", &parsed.header_table_size, 0, 1u << 16);
  // RFC 9113 6.9.2: a window is at most 2^31-1. The floor keeps one whole frame in flight.
  table.size("stream-window", &parsed.stream_window, 16u << 10, 1u << 30);
  table.size("connection-window", &parsed.connection_window, 65535, 1u << 30);
  table.size("share-threshold", &parsed.share_threshold, 256, 1u << 20);
  table.integer("reset-burst", &parsed.reset_burst, 1, 1u << 30);
  table.integer("reset-rate", &parsed.reset_rate, 1, 1u << 30);
  table.integer("noise-burst", &parsed.noise_burst, 100, 1u << 30);
  table.integer("noise-rate", &parsed.noise_rate, 1, 1u << 30);
  plugin::Status status = table.apply(given);
  if (status.ok() && into != nullptr) *into = parsed;
  return status;
}

}  // namespace quorate::grpc
