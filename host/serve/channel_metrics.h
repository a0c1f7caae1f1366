// The metrics of a channel's ChannelHealth. Nothing is written if `channel` is null or lacks it.
// [thread-safe]
#pragma once

#include "quorate/plugin/auth.h"
#include "telemetry/metrics.h"

namespace quorate::host {

// Of a standby's channel `to_source`, it adds the files that cannot be loaded.
void write_channel_health(plugin::Channel* channel, plugin::Channel* to_source,
                          telemetry::MetricsWriter* out);
// The samples of telemetry/root_samples.h.
void write_certificate_users(plugin::Channel* channel, telemetry::MetricsWriter* out);

}  // namespace quorate::host
