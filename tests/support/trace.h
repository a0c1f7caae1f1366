// A hash of everything that happens in a run on virtual time. Equal hashes mean equal runs.
//
// For scripts/sim-compare, QUORATE_TRACE names a file that gets one line for each run that ends: its test,
// its seed, its number among that test's runs with that seed, and its hash. If QUORATE_TRACE_RUN holds the
// first three, the file gets every record of that run instead.
//
// For one thread.
#pragma once

#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>

namespace quorate::test {

class Trace {
 public:
  explicit Trace(uint64_t seed);
  ~Trace();
  Trace(const Trace&) = delete;
  Trace& operator=(const Trace&) = delete;

  void add_event(uint64_t now_ns, uint64_t machine_number, std::string_view machine);
  // Something that happens within the last event, or between two.
  void add(std::string_view machine, std::string_view action, std::string_view object,
           std::string_view bytes = {});
  uint64_t hash() const { return hash_; }
  // The run has threads, and is not compared.
  void set_unrepeatable() { is_repeatable_ = false; }

 private:
  void mix(uint64_t value) { hash_ = (hash_ ^ value) * 0x9fb21c651e98df25 + (hash_ >> 29); }

  std::FILE* summary_ = nullptr;
  std::FILE* records_ = nullptr;
  std::string name_;
  uint64_t hash_ = 0, events_ = 0;
  bool is_repeatable_ = true;
};

}  // namespace quorate::test
