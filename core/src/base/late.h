// Owns an object that is built later than its users. They keep a reference to this, and reach the object
// through it once it exists. Using it too early, or after reset(), fails an assertion.
//
// Unlike with std::unique_ptr, a `const Late<T>&` gives only a const T. So a constructor's signature shows
// whether its class may change the object.
#pragma once

#include <memory>
#include <utility>

#include "base/assert.h"

namespace quorate {

template <typename T>
class Late {
 public:
  Late() = default;
  Late(const Late&) = delete;
  Late& operator=(const Late&) = delete;

  Late& operator=(std::unique_ptr<T> object) {
    object_ = std::move(object);
    return *this;
  }
  void reset() { object_.reset(); }
  explicit operator bool() const { return object_ != nullptr; }

  T& operator*() { return *get(); }
  const T& operator*() const { return *get(); }
  T* operator->() { return get(); }
  const T* operator->() const { return get(); }

 private:
  T* get() const {
    QUORATE_ASSERT(object_ != nullptr, "a part is used only while it exists");
    return object_.get();
  }

  std::unique_ptr<T> object_;
};

}  // namespace quorate
