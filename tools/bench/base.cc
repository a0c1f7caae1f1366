#include "base.h"

#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <sstream>

#include "base/strings.h"

namespace quorate::bench {
namespace {

std::atomic<int> received_signal = 0;

}  // namespace

void install_signal_handlers() {
  struct sigaction action {};
  action.sa_handler = [](int number) { received_signal = number; };
  for (int number : {SIGINT, SIGTERM, SIGHUP}) {
    struct sigaction inherited {};
    sigaction(number, nullptr, &inherited);
    if (number == SIGHUP && inherited.sa_handler == SIG_IGN) continue;  // nohup
    sigaction(number, &action, nullptr);
  }
  std::signal(SIGPIPE, SIG_IGN);
}

void throw_if_interrupted() {
  if (received_signal != 0) throw Interrupted{received_signal};
}

uint64_t clock_ns(clockid_t clock) {
  timespec time{};
  if (clock_gettime(clock, &time) != 0) throw Failure(format("clock_gettime: %s", strerror(errno)));
  return static_cast<uint64_t>(time.tv_sec) * kSecond + time.tv_nsec;
}

void sleep_ns(uint64_t ns) {
  const timespec time{static_cast<time_t>(ns / kSecond), static_cast<long>(ns % kSecond)};
  nanosleep(&time, nullptr);
  throw_if_interrupted();
}

std::string format(const char* pattern, ...) {
  va_list arguments, copy;
  va_start(arguments, pattern);
  va_copy(copy, arguments);
  std::string text(vsnprintf(nullptr, 0, pattern, copy), '\0');
  vsnprintf(text.data(), text.size() + 1, pattern, arguments);
  va_end(copy);
  va_end(arguments);
  return text;
}

std::vector<std::string> split(std::string_view text, char separator) {
  std::vector<std::string> parts = quorate::split(text, separator);
  std::erase(parts, "");
  return parts;
}

std::string printable(std::string_view text) {
  std::string out(text);
  for (char& c : out)
    if (static_cast<unsigned char>(c) < ' ' || c == 0x7f) c = ' ';
  return out;
}

std::string read_file(const std::string& path) {
  std::ostringstream content;
  content << std::ifstream(path, std::ios::binary).rdbuf();
  return std::move(content).str();
}

void write_file(const std::string& path, std::string_view content) {
  FILE* file = fopen(path.c_str(), "we");
  bool written = file != nullptr && fwrite(content.data(), 1, content.size(), file) == content.size();
  if (file != nullptr && fclose(file) != 0) written = false;
  if (!written) throw Failure(format("cannot write %s: %s", path.c_str(), strerror(errno)));
}

std::string field_of(std::string_view text, std::string_view name) {
  for (const std::string& line : split(text, '\n')) {
    if (!line.starts_with(name)) continue;
    const size_t value = line.find_first_not_of(": \t", name.size());
    return value == std::string::npos ? "" : line.substr(value);
  }
  return "";
}

}  // namespace quorate::bench
