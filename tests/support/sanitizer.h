// Whether this test, and so the server beside it, was built with AddressSanitizer or ThreadSanitizer: they
// take several times as long, and memory of their own.
#pragma once

namespace quorate::test {

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
inline constexpr bool kSanitized = true;
#else
inline constexpr bool kSanitized = false;
#endif

#ifdef __SANITIZE_THREAD__
inline constexpr bool kThreadSanitized = true;
#else
inline constexpr bool kThreadSanitized = false;
#endif

}  // namespace quorate::test
