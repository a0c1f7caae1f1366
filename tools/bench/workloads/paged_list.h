// Lists all keys of a prefix in pages at one revision, beside a workload's operations, as an API server does
// when it fills its cache.
#pragma once

#include <string>

#include "driver.h"

namespace quorate::bench {

class PagedList final : Call {
 public:
  // The first list begins after half an interval. With `streams`, every second one is a RangeStream. Both
  // references must outlive the run.
  PagedList(Session& session, Recorder& recorder, std::string prefix, uint64_t interval_ns,
            uint64_t page_keys, bool streams);

  void start_if_due(uint64_t now);
  // Adds the number of lists and the longest one. An unfinished list counts with its time so far.
  void add_figures(Result& result) const;

 private:
  bool is_stream() const { return method == Method::kRangeStream; }
  void request_page();
  void check_chunk(std::string_view chunk);
  void on_message(std::string_view message, uint64_t now) override;
  void on_end(const std::string& error, uint64_t now) override;

  Session& session_;
  Connection& connection_;
  Recorder& recorder_;
  const std::string prefix_;
  const uint64_t interval_ns_, page_keys_;
  const bool streams_;
  uint64_t due_ns_, began_ns_ = 0;  // 0: no list is running
  std::string next_key_;
  uint64_t revision_ = 0, keys_left_ = 0, streamed_keys_ = 0;
  uint64_t finished_ = 0, longest_ns_ = 0, longest_stream_ns_ = 0;
};

}  // namespace quorate::bench
