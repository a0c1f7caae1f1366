// The routing rule for every need and every combination of facts.
#include "server/rpc/route_rules.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

namespace quorate::server::route_rules {
namespace {

// Letters stand for the facts that differ from the defaults: proxies, standby, learner, forwarded, early and
// behind. The first row whose facts all hold gives the route.
constexpr std::string_view kLetters = "pslfeb";
using Rows = std::vector<std::pair<std::string_view, Route>>;

Rows rows_of(Need need) {
  using enum Route;
  switch (need) {
    case Need::kKeyWrite:
    case Need::kLeaseQuery:
      return {{"p", kLeader}, {"s", kSource}, {"", kHere}};
    case Need::kOtherWrite:
    case Need::kMemberChange:
      return {{"p", kLeader}, {"", kHere}};
    case Need::kKeyRead:
      return {{"l", kRefused}, {"p", kLeader}, {"s", kAfterSourceBarrier}, {"", kAfterBarrier}};
    case Need::kOtherRead:
      return {{"l", kRefused}, {"p", kLeader}, {"", kAfterBarrier}};
    case Need::kLogin:
      return {{"p", kLeader}, {"", kAfterBarrier}};
    case Need::kRenewal:
      return {{"s", kSource}, {"", kHere}};
    case Need::kProbe:
      return {{"s", kAfterSourceBarrier}, {"", kAfterBarrier}};
    case Need::kSerializableRead:
      break;
  }
  return {{"le", kAfterCatchUp}, {"l", kHere},         {"pb", kLeader},      {"pf", kLeader}, {"pe", kLeader},
          {"b", kAfterBarrier},  {"f", kAfterBarrier}, {"e", kAfterCatchUp}, {"", kHere}};
}

TEST(RouteRules, HoldForAllFacts) {
  for (unsigned bits = 0; bits < 1U << kLetters.size(); ++bits) {
    const auto holds = [bits](char letter) { return (bits >> kLetters.find(letter) & 1U) != 0; };
    const Facts facts{holds('p'), holds('s'), holds('l'), holds('f'), !holds('e'), !holds('b')};
    for (int number = 0; number <= static_cast<int>(Need::kProbe); ++number) {
      const Rows rows = rows_of(static_cast<Need>(number));
      const auto row = std::find_if(rows.begin(), rows.end(),
                                    [&](const auto& one) { return std::ranges::all_of(one.first, holds); });
      EXPECT_EQ(route(static_cast<Need>(number), facts), row->second) << number << " " << bits;
    }
  }
}

}  // namespace
}  // namespace quorate::server::route_rules
