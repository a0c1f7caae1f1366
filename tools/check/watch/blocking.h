// Watches the calls that must not block, in every check. All is [thread-safe].
#pragma once

#include <functional>
#include <string_view>

namespace quorate::check {

// Marks this thread as inside a method of the plugin that must not block. `method` is a literal. May be
// nested.
class NoBlock {
 public:
  explicit NoBlock(const char* method);
  NoBlock(const NoBlock&) = delete;
  ~NoBlock();

 private:
  const bool is_outermost_;
};

template <typename Call>
decltype(auto) no_block(const char* method, const Call& call) {
  const NoBlock scope(method);
  return call();
}

// Runs `work` on another thread. Whenever a thread is about to block meanwhile, it is stalled until this
// thread has run `probe`. So a probe that needs a lock which is held over I/O cannot return, and fails the
// check. Returns the number of stalls. One call at a time.
int probe_during_io(const std::function<void()>& work, const std::function<void()>& probe);

// Fails the check if most of many calls wait, or take a millisecond, as when another thread does their work.
// `call` is given their number.
void require_prompt_calls(std::string_view method, const std::function<void(int)>& call);

// Lets other threads run. The plugin is not blamed for this sleep.
void sleep_unwatched(int microseconds);

// ---- For the host's Files and the wrappers of libc

// False: the two functions below would do nothing.
bool is_thread_watched();
// This thread is about to use a file or the network, or to sleep. `path` may be empty.
void before_blocking(std::string_view operation, std::string_view path = {});
// It is about to wait on a condition variable. That releases a lock, so it is never stalled.
void before_waiting(std::string_view operation);

}  // namespace quorate::check
