// A small engine, a log of batches, that has one fault: the one that its descriptor names, or the option
// `fault`.
#pragma once

#include "quorate/plugin/abi.h"

namespace quorate::broken {

plugin::Status create(plugin::HostServices* host, plugin::View<plugin::Option> options,
                      plugin::Object** out) noexcept;
plugin::Status check_options(plugin::View<plugin::Option> options) noexcept;

}  // namespace quorate::broken
