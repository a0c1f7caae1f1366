// Objects that live until the process ends.
#pragma once

#include <vector>

#include "quorate/plugin/base.h"

namespace quorate::host {

// Keeps an object for whoever may outlive its maker: a thread of a plugin, say.
template <typename T>
T* lasting(plugin::Ref<T> object) {
  static auto* kept = new std::vector<plugin::Ref<T>>;
  kept->push_back(object);
  return object.get();
}

}  // namespace quorate::host
