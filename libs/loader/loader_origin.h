// The libraries that a plugin finds by $ORIGIN in its run path.
//
// The dynamic linker takes $ORIGIN from the name that it is given, and a plugin is loaded by its descriptor
// in /proc. So the linker is given a stub instead: a library without code, which needs first the plugin and
// then the plugin's libraries, and has the plugin's run path with $ORIGIN spelled out.
#pragma once

#include <string>

#include "libs/loader/loader_file.h"

namespace quorate::host {

// `file` is the plugin that is to run, and `path` where it was found. Refuses it unless each library that it
// finds by $ORIGIN, also through another one, passes open_safely(). *stub is left alone if there is none.
// Otherwise it is the file to load, whose symbols are the plugin's; `file` must stay open as long as it.
plugin::Status make_origin_stub(const std::string& path, const OpenFile& file, OpenFile* stub);

}  // namespace quorate::host
