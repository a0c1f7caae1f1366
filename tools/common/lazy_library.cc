#include "tools/common/lazy_library.h"

#include <dlfcn.h>

#include <stdexcept>
#include <string>

namespace quorate::tools {

void* find_function(const char* library, const char* name) {
  void* const handle = dlopen(library, RTLD_NOW);
  void* const address = handle == nullptr ? nullptr : dlsym(handle, name);
  if (address != nullptr) return address;
  const char* const reason = dlerror();
  throw std::runtime_error(std::string("this command needs ") + library +
                           "; install the package that has it: " + (reason == nullptr ? name : reason));
}

}  // namespace quorate::tools
