// Compiled once for each fault that has a plugin of its own. "direct" has none, and runs on the real disk.
#include <string_view>

#include "engine.h"

QUORATE_PLUGIN(kStorage, FAULT, "1.0.0",
               std::string_view(FAULT) == "direct" ? uint64_t{quorate::plugin::kCapOwnIo} : 0,
               quorate::broken::create, quorate::broken::check_options);
