// Errors, clocks, random numbers and text helpers. The load comes from one thread.
#pragma once

#include <cstdint>
#include <ctime>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::bench {

// Ends a run.
struct Failure : std::runtime_error {
  using std::runtime_error::runtime_error;
};
// Counts as one failed operation; the run continues.
struct WrongResponse : Failure {
  using Failure::Failure;
};
struct UsageError : std::runtime_error {
  using std::runtime_error::runtime_error;
};
// Unwinds the stack after SIGINT, SIGTERM or SIGHUP, so that destructors clean up.
struct Interrupted {
  int signal;
};

void install_signal_handlers();
void throw_if_interrupted();

constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint64_t kSecond = 1'000'000'000;
constexpr uint64_t kNever = UINT64_MAX;

uint64_t clock_ns(clockid_t clock);
inline uint64_t now_ns() { return clock_ns(CLOCK_MONOTONIC); }
inline double to_seconds(uint64_t ns) { return static_cast<double>(ns) / 1e9; }
inline uint64_t to_ns(double seconds) { return static_cast<uint64_t>(seconds * 1e9); }
void sleep_ns(uint64_t ns);

// SplitMix64's output function.
inline uint64_t scramble(uint64_t x) {
  x += 0x9e3779b97f4a7c15;
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

class Random {
 public:
  explicit Random(uint64_t seed) : state_(scramble(seed)) {}
  uint64_t next() { return scramble(state_ += 0x9e3779b97f4a7c15); }
  uint64_t below(uint64_t limit) { return next() % limit; }
  double fraction() { return static_cast<double>(next() >> 11) * 0x1p-53; }

 private:
  uint64_t state_;
};

std::string format(const char* pattern, ...) __attribute__((format(printf, 1, 2)));
// Omits empty parts.
std::vector<std::string> split(std::string_view text, char separator);
// Replaces control characters, for a server's text on a terminal.
std::string printable(std::string_view text);
// Empty if the file cannot be read.
std::string read_file(const std::string& path);
void write_file(const std::string& path, std::string_view content);
// The rest of the line that starts with `name`, after its colon, as in the files of /proc.
std::string field_of(std::string_view text, std::string_view name);

}  // namespace quorate::bench
