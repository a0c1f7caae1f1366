#include "load/report.h"

#include <algorithm>
#include <array>
#include <map>
#include <tuple>
#include <utility>

namespace quorate::load {
namespace {

uint64_t count_of(const Counts& counts, Order order) {
  constexpr std::array kFields = {&Counts::calls,   &Counts::reads,        &Counts::writes,
                                  &Counts::bytes,   &Counts::scanned_keys, &Counts::watches,
                                  &Counts::events,  &Counts::lease_grants, &Counts::time_ns,
                                  &Counts::limited, &Counts::behind};
  return order == Order::kLoad ? counts.load() : counts.*kFields.at(static_cast<size_t>(order) - 1);
}

template <typename NameOf>
std::vector<Entry> merge_lists(std::span<const Report> reports, std::vector<Entry> Report::*list, Order order,
                               NameOf name_of) {
  struct Sum {
    const Entry* heaviest = nullptr;
    Counts counts;
  };
  std::map<decltype(name_of(Entry())), Sum> sums;
  for (const Report& report : reports) {
    for (const Entry& entry : report.*list) {
      Sum& sum = sums[name_of(entry)];
      if (sum.heaviest == nullptr || is_heavier(entry.counts, sum.heaviest->counts, order))
        sum.heaviest = &entry;
      sum.counts += entry.counts;
    }
  }
  std::vector<Entry> merged;
  merged.reserve(sums.size());
  for (const auto& [name, sum] : sums) merged.emplace_back(*sum.heaviest).counts = sum.counts;
  return merged;
}

}  // namespace

bool is_heavier(const Counts& a, const Counts& b, Order order) {
  return std::tuple(count_of(a, order), a.load(), a.bytes) >
         std::tuple(count_of(b, order), b.load(), b.bytes);
}

void Report::keep_heaviest(Order order, size_t limit) {
  for (std::vector<Entry>* list : {&callers, &prefixes}) {
    std::stable_sort(list->begin(), list->end(), [order](const Entry& a, const Entry& b) {
      return is_heavier(a.counts, b.counts, order);
    });
    list->resize(std::min(list->size(), limit));
  }
}

Report merge(std::span<const Report> reports, Order order) {
  Report merged;
  for (const Report& report : reports) merged.total += report.total;
  merged.callers = merge_lists(reports, &Report::callers, order,
                               [](const Entry& e) { return std::tuple(e.is_other, e.is_address, e.caller); });
  merged.prefixes = merge_lists(reports, &Report::prefixes, order,
                                [](const Entry& e) { return std::pair(e.is_other, e.prefix); });
  return merged;
}

}  // namespace quorate::load
