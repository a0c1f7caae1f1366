#include "workloads/paged_list.h"

#include <utility>

#include "client/proto.h"

namespace quorate::bench {

PagedList::PagedList(Session& session, Recorder& recorder, std::string prefix, uint64_t interval_ns)
    : session_(session),
      connection_(session.connect()),
      recorder_(recorder),
      prefix_(std::move(prefix)),
      interval_ns_(interval_ns),
      due_ns_(now_ns() + interval_ns / 2) {}

void PagedList::start_if_due(uint64_t now) {
  if (began_ns_ != 0 || now < due_ns_) return;
  due_ns_ += interval_ns_;
  began_ns_ = now_ns();
  next_key_ = prefix_;
  revision_ = 0;
  request_page();
  session_.flush(connection_);
}

void PagedList::request_page() {
  std::string request;
  RangeRequest{.key = next_key_, .end = prefix_end(prefix_), .limit = 500, .revision = revision_}.append_to(
      request);
  connection_.start(*this, {&request, 1});
}

void PagedList::on_message(std::string_view message, uint64_t) {
  const RangeSummary page =
      read_range(message, [this](const KeyValue& entry) { next_key_.assign(entry.key).push_back('\0'); });
  if (page.more != (page.returned < page.count) || (revision_ != 0 && page.count != keys_left_))
    recorder_.add_error("a page of a list has a wrong count", 1);
  if (revision_ == 0) revision_ = revision_of(message);
  keys_left_ = page.more ? page.count - page.returned : 0;
}

void PagedList::on_end(const std::string& error, uint64_t now) {
  if (error.empty() && keys_left_ != 0) return request_page();
  if (!error.empty()) recorder_.add_error("a paged list: " + error, 1);
  longest_ns_ = std::max(longest_ns_, now - std::exchange(began_ns_, 0));
  ++finished_;
}

void PagedList::add_figures(Result& result) const {
  const uint64_t longest = std::max(longest_ns_, began_ns_ == 0 ? 0 : now_ns() - began_ns_);
  result.figures.push_back({"full_lists", "Lists of all pods", static_cast<double>(finished_)});
  result.figures.push_back({"longest_full_list_s", "Longest list of all pods, s", to_seconds(longest)});
}

}  // namespace quorate::bench
