#include "libs/io/base/machine.h"

namespace quorate::host {

Machine& machine() {
  static auto* made = new Machine;
  return *made;
}

}  // namespace quorate::host
