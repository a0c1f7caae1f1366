#include "server/rpc/long_response/response_layout.h"

#include <gtest/gtest.h>

#include <random>

#include "server/rpc/long_response/layout_walker.h"
#include "server/rpc/reply.h"

namespace quorate::server::layout_test {
namespace {

// A random outcome, and the records of each of its ranges in the order of the response.
struct RandomTxn {
  explicit RandomTxn(uint64_t seed) : random(seed) { fill(&txn, 0); }

  void fill(TxnOutcome* out, int depth) {
    out->succeeded = random() % 2 == 0;
    out->ops.resize(random() % 5);
    for (OpOutcome& op : out->ops) {
      op.kind = static_cast<OpOutcome::Kind>(random() % (depth < 3 ? 4 : 3));
      op.revision = static_cast<int64_t>(random() % 300);
      const size_t count = random() % (op.kind == OpOutcome::Kind::kPut ? 2 : 4);
      switch (op.kind) {
        case OpOutcome::Kind::kRange:
          op.found.items.resize(count);
          op.found.more = random() % 2 == 0;
          op.found.count = static_cast<int64_t>(count) + op.found.more;
          break;
        case OpOutcome::Kind::kPut:
          if (count != 0) op.previous.emplace();
          break;
        case OpOutcome::Kind::kDelete:
          op.with_previous = true;
          op.deleted = static_cast<int64_t>(count);
          op.previous_all.resize(count);
          break;
        case OpOutcome::Kind::kTxn:
          op.txn = std::make_unique<TxnOutcome>();
          fill(op.txn.get(), depth + 1);
      }
      if (!op.has_records()) continue;
      // Lengths of one and of two bytes occur on every level.
      for (std::string& record : ranges.emplace_back(count))
        record.assign(1 + random() % 200, 'a' + random() % 26);
    }
  }

  std::mt19937_64 random;
  TxnOutcome txn;
  std::vector<std::vector<std::string>> ranges;
};

std::string encode_at_once(const RandomTxn& input) {
  std::vector<mvcc::Record> records;
  for (const auto& range : input.ranges) {
    for (const std::string& record : range) records.emplace_back(record.data(), record.size());
  }
  wire::Writer out;
  out.append("header");
  RecordCursor cursor(records);
  encode_txn_body(input.txn, cursor, out);
  return std::string(out.view());
}

std::string encode_by_layout(const RandomTxn& input) {
  std::vector<ResponseOp> ops = describe_response(input.txn);
  auto range = input.ranges.begin();
  for (ResponseOp& op : ops) {
    if (op.range == nullptr) continue;
    for (const std::string& record : *range++) op.range->bytes += wire::bytes_field_size(2, record.size());
  }
  LayoutWalker walker(lay_out("header", std::move(ops)));
  wire::Writer out;
  for (const auto& records : input.ranges) {
    if (records.empty()) continue;
    out.append(walker.take_outline());
    const size_t before = out.size();
    for (const std::string& record : records) out.message_field(walker.section().field, record);
    walker.count_read(out.size() - before);
    walker.next_section();
  }
  EXPECT_TRUE(walker.is_at_end());
  out.append(walker.take_outline());
  EXPECT_EQ(walker.layout().size(), out.size());
  return std::string(out.view());
}

TEST(ResponseLayout, HasTheBytesOfAResponseThatIsEncodedAtOnce) {
  for (uint64_t seed = 1; seed <= 500; ++seed) {
    const RandomTxn input(seed);
    ASSERT_EQ(encode_by_layout(input), encode_at_once(input)) << "seed " << seed;
  }
}

}  // namespace
}  // namespace quorate::server::layout_test
