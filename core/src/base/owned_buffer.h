// A Buffer over bytes that another object owns.
#pragma once

#include <utility>

#include "quorate/plugin/base.h"

namespace quorate {

// `owner` keeps `bytes` in place, also when it is moved. The thread that releases the buffer destroys it.
template <typename Owner>
plugin::Buffer buffer_owned_by(Owner owner, plugin::ByteView bytes) {
  struct Control : plugin::BufferControl {
    explicit Control(Owner kept) : owner(std::move(kept)) {}
    Owner owner;
  };
  auto* control = new Control(std::move(owner));
  control->free = [](plugin::BufferControl* base) noexcept { delete static_cast<Control*>(base); };
  return {control, bytes.data, bytes.size};
}

}  // namespace quorate
