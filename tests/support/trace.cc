#include "support/trace.h"

#include <gtest/gtest.h>

#include <cinttypes>
#include <cstdlib>
#include <map>
#include <stdexcept>

#include "quorate/plugin/crc32c.h"

namespace quorate::test {
namespace {

uint32_t checksum(std::string_view bytes) { return plugin::crc32c(bytes.data(), bytes.size()); }

}  // namespace

Trace::Trace(uint64_t seed) {
  const char* path = std::getenv("QUORATE_TRACE");
  if (path == nullptr) return;
  const testing::TestInfo* test = testing::UnitTest::GetInstance()->current_test_info();
  if (test == nullptr) return;
  static std::map<std::string, int> runs;
  name_ = std::string(test->test_suite_name()) + "." + test->name() + " " + std::to_string(seed);
  name_ += " " + std::to_string(++runs[name_]);
  const char* wanted = std::getenv("QUORATE_TRACE_RUN");
  if (wanted != nullptr && name_ != wanted) return;
  // Several processes share the summary.
  std::FILE* file = std::fopen(path, wanted != nullptr ? "w" : "a");
  if (file == nullptr) throw std::runtime_error(std::string("QUORATE_TRACE: cannot write to ") + path);
  (wanted != nullptr ? records_ : summary_) = file;
}

Trace::~Trace() {
  if (summary_ != nullptr && is_repeatable_)
    std::fprintf(summary_, "%s %016" PRIx64 "\n", name_.c_str(), hash_);
  for (std::FILE* file : {summary_, records_}) {
    if (file != nullptr) std::fclose(file);
  }
}

void Trace::add_event(uint64_t now_ns, uint64_t machine_number, std::string_view machine) {
  mix(now_ns + machine_number);
  if (records_ == nullptr) return;
  std::fprintf(records_, "event %" PRIu64 " at %" PRIu64 " ns on %s\n", ++events_, now_ns,
               std::string(machine).c_str());
  std::fflush(records_);  // the event may crash
}

void Trace::add(std::string_view machine, std::string_view action, std::string_view object,
                std::string_view bytes) {
  for (const std::string_view part : {machine, action, object, bytes}) mix(checksum(part));
  if (records_ == nullptr) return;
  const std::string text = std::string(machine).append(": ").append(action).append(" ").append(object);
  std::fprintf(records_, "  %s", text.c_str());
  if (!bytes.empty()) std::fprintf(records_, ", %zu bytes, CRC %08" PRIx32, bytes.size(), checksum(bytes));
  std::fputc('\n', records_);
}

}  // namespace quorate::test
