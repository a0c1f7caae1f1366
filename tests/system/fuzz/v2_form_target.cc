// Requests of the v2 API, one on a line as "path?query body", after a byte that chooses the method. What the
// form parser accepts is applied to a store, whose records must then restore the same tree.
#include <gtest/gtest.h>

#include <map>

#include "gateway/v2_form.h"
#include "system/fuzz/target.h"
#include "v2/store.h"
#include "wire/json_lexer.h"

namespace quorate::fuzz {
namespace {

// In the order of the first byte's remainder: 'A' is PUT, 'B' POST, 'C' DELETE, 'D' GET.
constexpr std::string_view kMethods[] = {"PUT", "POST", "DELETE", "GET", "HEAD"};

std::vector<std::string> seeds() {
  return {
      "A/a/b value=%41+b&ttl=5\nD/?recursive=true&sorted=1\nA/a/b?prevValue=A+b value=c\nC/a?recursive=T",
      "B/q value=1\nB/q dir=true\nA/q?prevExist=true dir=true&ttl=1\nD/q?wait=true&waitIndex=4&stream=true",
      "A/_h/../k?prevExist=false ttl=9000000000\nA/k "
      "refresh=true&ttl=0&noValueOnSuccess=true\nC/k?prevIndex=5",
      "A/x value=%ff%e2%80%a8<\nA/x/y value=%zz\nD/x?quorum=true;\nA//x dir=true\nC/x?dir=true"};
}

std::string_view take_until(char separator, std::string_view* text) {
  const std::string_view part = text->substr(0, text->find(separator));
  text->remove_prefix(std::min(part.size() + 1, text->size()));
  return part;
}

std::string checked_json(const v2::Response& response) {
  std::string json(response.body.chars(), response.body.size());
  wire::Arena arena;
  EXPECT_TRUE(wire::JsonLexer(json, arena).skip(2 * v2::kMaxDepth + 8)) << json;
  EXPECT_EQ(json.find('\n'), json.size() - 1);
  return json;
}

void run(std::string_view input) {
  v2::Store store;
  std::map<std::string, std::string> records;
  const auto write = [&](std::string_view key, std::string_view value) {
    records[std::string(key)] = value;
    if (value.empty()) records.erase(std::string(key));
  };
  for (uint64_t now_ns = v2::kSecondNs; !input.empty(); now_ns += v2::kSecondNs) {
    Choices line(take_until('\n', &input));
    gateway::V2Form form{.method = kMethods[line.pick(std::size(kMethods))],
                         .content_type = "application/x-www-form-urlencoded",
                         .body = line.rest()};
    form.query = take_until(' ', &form.body);
    form.path = take_until('?', &form.query);
    v2::Request request, decoded;
    if (const auto error = gateway::parse_v2_form(form, &request)) {
      EXPECT_EQ(error->status, 400u) << checked_json(*error);
      continue;
    }
    request.time_ns = now_ns;
    EXPECT_TRUE(v2::decode(v2::encode(request), &decoded) && decoded == request);
    checked_json(request.action == v2::Action::kGet ? store.get(request, now_ns)
                                                    : store.apply(request, write));
    store.expire(now_ns, write);
  }
  v2::Store restored;
  for (const auto& [key, value] : records) EXPECT_TRUE(restored.restore(key, value)) << key;
  EXPECT_EQ(restored.index(), store.index());
  EXPECT_EQ(restored.bytes(), store.bytes());
  const v2::Request everything{.recursive = true};
  EXPECT_EQ(checked_json(restored.get(everything, 0)), checked_json(store.get(everything, 0)));
}

const Target kTarget{"v2_form", seeds, run, 10'000};
const Registered kRegistered(&kTarget);

}  // namespace
}  // namespace quorate::fuzz
