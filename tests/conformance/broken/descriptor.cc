// Compiled once for each fault that has a plugin of its own.
#include "engine.h"

QUORATE_PLUGIN(kStorage, FAULT, "1.0.0", 0, quorate::broken::create, quorate::broken::check_options);
