// Watchers of the same keys share the bytes of small responses, and nothing else.
#include "watch/shared_responses.h"

#include <gtest/gtest.h>

#include <list>

#include "core/watch/watch_client.h"

namespace quorate::test::shared_responses {
namespace {

class Sharing : public testing::Test {
 protected:
  Sharing() {
    for (watch::Watcher* watcher : {&first, &second}) {
      watcher->group = &group;
      group.watchers.push_back(*watcher);
    }
    responses.begin_round();
  }
  static watch::EventRef make_event(size_t bytes = 1) {
    const std::string text(bytes, 'e');
    auto event = std::make_shared<watch::EncodedEvent>();
    event->plain = event->with_previous = plugin::Buffer::copy_of({text.data(), text.size()});
    return event;
  }
  // Empty if the response is not shared.
  std::string find(const watch::Watcher& watcher, const watch::EventRef& event, int64_t revision = 2) {
    const auto write_head = [&](wire::Writer& out) { out.append(std::to_string(++heads)); };
    const plugin::Buffer* bytes = responses.find_or_encode(watcher, event, revision, 8, write_head);
    return bytes == nullptr ? "" : std::string(bytes->chars(), bytes->size());
  }

  watch::Watcher first{1}, second{1};
  watch::Group group{watch::KeyRange(api::Interval::point("k"))};
  watch::SharedResponses responses;
  int heads = 0;
};

TEST_F(Sharing, AnEventIsEncodedOnceInEachRound) {
  const watch::EventRef a = make_event(), b = make_event(2);
  for (const watch::Watcher* watcher : {&first, &second}) {
    EXPECT_EQ(find(*watcher, a), "1e");
    EXPECT_EQ(find(*watcher, b), "2ee");
  }
  responses.end_round();
  EXPECT_EQ(find(first, a), "");
  responses.begin_round();
  EXPECT_EQ(find(first, b), "3ee");
  EXPECT_EQ(find(first, a), "4e");
}

TEST_F(Sharing, NeedsTheSameIdRevisionAndForm) {
  const watch::EventRef event = make_event();
  ASSERT_EQ(find(first, event), "1e");
  EXPECT_EQ(find(second, event, 3), "");
  second.previous = true;
  EXPECT_EQ(find(second, event), "");
  second.previous = false;
  second.id = 1;
  EXPECT_EQ(find(second, event), "");
}

TEST_F(Sharing, CopiesNothingLargeAndNothingForASingleWatcher) {
  EXPECT_EQ(find(first, make_event(watch::SharedResponses::kMaxEventBytes + 1)), "");
  group.watchers.pop_back();
  EXPECT_EQ(find(first, make_event()), "");
  group.watchers.push_back(second);
  for (size_t i = 0; i < watch::SharedResponses::kMaxResponses; ++i) ASSERT_NE(find(first, make_event()), "");
  EXPECT_EQ(find(first, make_event()), "");
}

TEST(SharedBurst, EachWatcherKeepsItsIdAndOptions) {
  using Filter = Create::FilterType;
  NodeRig rig{"memory", 1};
  ASSERT_TRUE(rig.start().ok());
  rig.put("k", "old");
  wire::Arena arena;
  std::vector<Create> requests = {{}, {}, {.watch_id = 7}, {.prev_kv = true}, {}, {}};
  requests[4].filters.push_back(arena, Filter::kNoPut);
  std::list<WatchClient> clients;
  for (Create& request : requests) {
    request.key = "k";
    clients.emplace_back(rig).create(request);
    ASSERT_TRUE(clients.back().take().created);
  }
  constexpr int kPuts = 50;
  for (int i = 0; i < kPuts; ++i) {
    const std::string value = std::to_string(i);
    rig.call("/etcdserverpb.KV/Put", api::PutRequest{.key = "k", .value = value}, i == kPuts - 1);
  }
  rig.executor.advance(1'000'000'000);

  auto request = requests.begin();
  for (WatchClient& client : clients) {
    for (int i = 0; i < kPuts && request->filters.empty(); ++i) {
      const api::WatchResponse response = client.take();
      ASSERT_EQ(response.events.size(), 1U);
      EXPECT_EQ(response.watch_id, request->watch_id);
      EXPECT_EQ(response.header->revision, 3 + i);
      EXPECT_EQ(response.events[0].kv->value, std::to_string(i));
      EXPECT_EQ(response.events[0].prev_kv != nullptr, request->prev_kv);
    }
    EXPECT_FALSE(client.has_response());
    ++request;
  }
}

}  // namespace
}  // namespace quorate::test::shared_responses
