// Small histories with one fault each: the check of the v2 load must see it.
#include "v2_load.h"

#include <gtest/gtest.h>

namespace quorate::sim {
namespace {

using Node = V2Record::Node;
using v2::Action;

V2Record set(const std::string& value, uint64_t index, std::optional<Node> saw = {}) {
  return {.request = {.action = Action::kSet, .path = "/a", .value = value},
          .has_response = true,
          .wrote = true,
          .index = index,
          .saw = std::move(saw)};
}

V2Record get(uint64_t index, std::optional<Node> saw, uint64_t floor = 0) {
  return {
      .request = {.path = "/a"}, .floor = floor, .has_response = true, .index = index, .saw = std::move(saw)};
}

TEST(V2Check, AcceptsWhatAWriteWithoutAResponseExplains) {
  const V2Record lost_set{.request = {.action = Action::kSet, .path = "/a", .value = "y"}};
  const V2Record lost_delete{.request = {.action = Action::kDelete, .path = "/a"}};
  EXPECT_EQ(check_v2({set("x", 4), lost_set, get(5, Node{"y", 5})}), "");
  EXPECT_EQ(check_v2({set("x", 4), lost_delete, get(5, {})}), "");
}

TEST(V2Check, FindsEachFault) {
  const Node x{"x", 4};
  V2Record swap = set("y", 5, x);
  swap.request.previous_value = "other";
  const std::pair<const char*, std::vector<V2Record>> cases[] = {
      {"misses the set", {set("x", 4), get(4, {})}},
      {"misses the set", {set("x", 4), set("y", 5, x), get(5, x)}},
      {"began after index 4", {set("x", 4), get(3, {}, 4)}},
      {"the index of another write", {set("x", 4), set("y", 4)}},
      {"nobody wrote", {get(4, x)}},
      {"written twice", {set("x", 4), get(6, Node{"x", 6})}},
      {"a later value", {set("x", 4), get(3, x)}},
      {"compare was false", {set("x", 4), swap}}};
  for (const auto& [fault, history] : cases)
    EXPECT_NE(check_v2(history).find(fault), std::string::npos) << fault << ": " << check_v2(history);
}

}  // namespace
}  // namespace quorate::sim
