#include "workloads/paged_list.h"

#include <utility>

#include "client/proto.h"

namespace quorate::bench {

PagedList::PagedList(Session& session, Recorder& recorder, std::string prefix, uint64_t interval_ns,
                     uint64_t page_keys, bool streams)
    : session_(session),
      connection_(session.connect()),
      recorder_(recorder),
      prefix_(std::move(prefix)),
      interval_ns_(interval_ns),
      page_keys_(page_keys),
      streams_(streams),
      due_ns_(now_ns() + interval_ns / 2) {}

void PagedList::start_if_due(uint64_t now) {
  if (began_ns_ != 0 || now < due_ns_) return;
  due_ns_ += interval_ns_;
  began_ns_ = now_ns();
  next_key_ = prefix_;
  revision_ = keys_left_ = streamed_keys_ = 0;
  method = streams_ && finished_ % 2 == 1 ? Method::kRangeStream : Method::kRange;
  request_page();
  session_.flush(connection_);
}

void PagedList::request_page() {
  std::string request;
  RangeRequest{.key = next_key_,
               .end = prefix_end(prefix_),
               .limit = is_stream() ? 0 : page_keys_,
               .revision = revision_}
      .append_to(request);
  connection_.start(*this, {&request, 1});
}

void PagedList::check_chunk(std::string_view chunk) {
  const RangeSummary summary = read_range(chunk, [this](const KeyValue& entry) {
    if (entry.key < next_key_) recorder_.add_error("a streamed list is not in key order", 1);
    next_key_.assign(entry.key).push_back('\0');
  });
  streamed_keys_ += summary.returned;
  if (summary.count != 0 && summary.count != streamed_keys_)
    recorder_.add_error("a streamed list has a wrong count", 1);
}

void PagedList::on_message(std::string_view message, uint64_t) {
  if (is_stream()) return check_chunk(bytes_of(message, 1));
  const RangeSummary page =
      read_range(message, [this](const KeyValue& entry) { next_key_.assign(entry.key).push_back('\0'); });
  if (page.more != (page.returned < page.count) || (revision_ != 0 && page.count != keys_left_))
    recorder_.add_error("a page of a list has a wrong count", 1);
  if (revision_ == 0) revision_ = revision_of(message);
  keys_left_ = page.more ? page.count - page.returned : 0;
}

void PagedList::on_end(const std::string& error, uint64_t now) {
  if (error.empty() && keys_left_ != 0) return request_page();
  if (!error.empty()) recorder_.add_error((is_stream() ? "a streamed list: " : "a paged list: ") + error, 1);
  if (is_stream()) longest_stream_ns_ = std::max(longest_stream_ns_, now - began_ns_);
  longest_ns_ = std::max(longest_ns_, now - std::exchange(began_ns_, 0));
  ++finished_;
}

void PagedList::add_figures(Result& result) const {
  const uint64_t longest = std::max(longest_ns_, began_ns_ == 0 ? 0 : now_ns() - began_ns_);
  result.figures.push_back({"full_lists", "Lists of all pods", static_cast<double>(finished_)});
  result.figures.push_back({"longest_full_list_s", "Longest list of all pods, s", to_seconds(longest)});
  if (longest_stream_ns_ != 0)
    result.figures.push_back(
        {"longest_streamed_list_s", "Longest RangeStream of all pods, s", to_seconds(longest_stream_ns_)});
}

}  // namespace quorate::bench
