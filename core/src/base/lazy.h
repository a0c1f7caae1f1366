// A member that is allocated on first use. It suits state that few objects of a numerous class ever need,
// since the others pay only for a pointer.
#pragma once

#include <memory>

#include "base/assert.h"

namespace quorate {

template <typename T>
class Lazy {
 public:
  // Once it exists, the object keeps its address for as long as this lives.
  T& get_or_create() {
    if (object_ == nullptr) object_ = std::make_unique<T>();
    return *object_;
  }
  bool exists() const { return object_ != nullptr; }
  // REQUIRES: exists().
  T* operator->() const {
    QUORATE_ASSERT(exists(), "it is created before it is used");
    return object_.get();
  }

 private:
  std::unique_ptr<T> object_;
};

}  // namespace quorate
