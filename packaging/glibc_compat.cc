// The functions of glibc 2.35 and 2.36 that the tarball uses, for systems with 2.34. This library is loaded
// after the C library, so a newer one keeps its own. scripts/lower-glibc connects it.
#include <dlfcn.h>
#include <link.h>
#include <sys/random.h>

#include <cerrno>
#include <cstdint>
#include <cstdlib>

namespace {

struct Search {
  uintptr_t address;
  dl_find_object* result;
};

// NOLINTBEGIN(performance-no-int-to-ptr): the loader gives addresses as numbers
int match_object(dl_phdr_info* object, size_t, void* argument) {
  const Search& search = *static_cast<Search*>(argument);
  dl_find_object found{};
  for (int i = 0; i < object->dlpi_phnum; ++i) {
    const auto& segment = object->dlpi_phdr[i];
    const uintptr_t start = object->dlpi_addr + segment.p_vaddr;
    if (segment.p_type == DLFO_EH_SEGMENT_TYPE) found.dlfo_eh_frame = reinterpret_cast<void*>(start);
    if (segment.p_type != PT_LOAD || search.address - start >= segment.p_memsz) continue;
    found.dlfo_map_start = reinterpret_cast<void*>(start);
    found.dlfo_map_end = reinterpret_cast<void*>(start + segment.p_memsz);
  }
  *search.result = found;
  return found.dlfo_map_end != nullptr ? 1 : 0;
}
// NOLINTEND(performance-no-int-to-ptr)

}  // namespace

// For libgcc's unwinder, which reads only dlfo_eh_frame.
// NOLINTNEXTLINE(*-reserved-identifier,readability-identifier-naming)
extern "C" int _dl_find_object(void* address, dl_find_object* result) noexcept {
  Search search{reinterpret_cast<uintptr_t>(address), result};
  return dl_iterate_phdr(match_object, &search) != 0 ? 0 : -1;
}

extern "C" void arc4random_buf(void* buf, size_t size) noexcept {
  for (size_t done = 0; done < size;) {
    const ssize_t count = getrandom(static_cast<char*>(buf) + done, size - done, 0);
    if (count < 0 && errno != EINTR) abort();
    if (count > 0) done += count;
  }
}

extern "C" uint32_t arc4random() noexcept {
  uint32_t value = 0;
  arc4random_buf(&value, sizeof value);
  return value;
}
