// conda-forge's jemalloc replaces free() but not aligned_alloc(), so freeing what the C library's version has
// returned would crash. Programs that link such a jemalloc get this definition (libs/CMakeLists.txt).
#include <algorithm>
#include <cerrno>
#include <cstdlib>

extern "C" void* aligned_alloc(size_t alignment, size_t size) noexcept {  // NOLINT: the C library's name
  void* memory = nullptr;
  const int error = posix_memalign(&memory, std::max(alignment, sizeof(void*)), size);
  if (error != 0) errno = error;
  return memory;
}
