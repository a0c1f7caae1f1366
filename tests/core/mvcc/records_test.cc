#include "mvcc/records.h"

#include <gtest/gtest.h>

#include <random>

#include "api/messages_kv.h"
#include "wire/codec.h"

namespace quorate::mvcc {
namespace {

std::string text(plugin::ByteView v) { return {v.chars(), v.size}; }

TEST(Records, KeysAreEtcds) {
  EXPECT_EQ(text(RecordKey({1, 2}, false).view()), std::string("\0\0\0\0\0\0\0\1_\0\0\0\0\0\0\0\2", 17));
  EXPECT_EQ(text(RecordKey({258, 0}, true).view()), std::string("\0\0\0\0\0\0\1\2_\0\0\0\0\0\0\0\0t", 18));
  Revision revision;
  bool tombstone = false;
  ASSERT_TRUE(parse_record_key(RecordKey({258, 7}, true).view(), &revision, &tombstone));
  EXPECT_EQ(revision, (Revision{258, 7}));
  EXPECT_TRUE(tombstone);
}

TEST(Records, ForeignKeysAreRefused) {
  Revision revision;
  bool tombstone = false;
  std::string good = text(RecordKey({5, 1}, true).view());
  for (size_t i = 0; i < good.size(); ++i) {
    EXPECT_FALSE(parse_record_key({good.data(), i == 17 ? 16 : i}, &revision, &tombstone)) << i;
  }
  for (size_t i : {0u, 8u, 9u, 17u}) {
    std::string bad = good;
    bad[i] = static_cast<char>(0xff);
    EXPECT_FALSE(parse_record_key(as_bytes(bad), &revision, &tombstone)) << i;
  }
  std::string zero(17, '\0');
  zero[8] = '_';
  EXPECT_FALSE(parse_record_key(as_bytes(zero), &revision, &tombstone)) << "there is no revision 0";
}

TEST(Records, EncodeAsTheMessageTableDoes) {
  std::mt19937_64 random(5);
  for (int i = 0; i < 2000; ++i) {
    auto number = [&]() -> int64_t {
      return random() % 3 == 0
                 ? 0
                 : static_cast<int64_t>(random() >> random() % 64) * (random() % 9 == 0 ? -1 : 1);
    };
    std::string key(random() % 200, 'k');
    std::string value(random() % 3 == 0 ? 0 : random() % 20000, 'v');
    api::KeyValue message;
    message.key = key;
    message.value = value;
    message.create_revision = number();
    message.mod_revision = number();
    message.version = number();
    message.lease = number();
    plugin::Buffer expected = wire::encode_to_buffer(message);
    KeyValueView kv{key,          value, message.create_revision, message.mod_revision, message.version,
                    message.lease};
    plugin::Buffer got = encode(kv);
    ASSERT_EQ(text(got.view()), text(expected.view()));
    KeyValueView back;
    ASSERT_TRUE(decode(got.view(), &back));
    EXPECT_EQ(back.key, key);
    EXPECT_EQ(back.value, value);
    EXPECT_EQ(back.create, kv.create);
    EXPECT_EQ(back.mod, kv.mod);
    EXPECT_EQ(back.version, kv.version);
    EXPECT_EQ(back.lease, kv.lease);
    if (!key.empty()) {
      EXPECT_EQ(key_of(got.view()), key);
    }
  }
}

TEST(Records, DecodingAnyBytesIsSafe) {
  std::mt19937_64 random(6);
  plugin::Buffer good = encode({"some/key", "a value", 3, 9, 2, 77});
  for (int i = 0; i < 20000; ++i) {
    std::string bytes = text(good.view());
    bytes.resize(random() % (bytes.size() + 1));
    for (uint64_t n = random() % 4; n > 0 && !bytes.empty(); --n)
      bytes[random() % bytes.size()] = static_cast<char>(random());
    auto heap =
        std::make_unique<uint8_t[]>(bytes.size());  // of the exact size: a sanitizer sees what reads beyond
    std::copy(bytes.begin(), bytes.end(), heap.get());
    KeyValueView kv;
    if (decode({heap.get(), bytes.size()}, &kv)) {
      EXPECT_LE(kv.key.size() + kv.value.size(), bytes.size());
    }
  }
}

TEST(Records, UnknownFieldsAreSkipped) {
  std::string bytes = text(encode({"k", "v", 1, 2, 3, 4}).view());
  std::string unknown(
      "\x50\x05\x5a\x02hi\x65"
      "abcd\x61"
      "12345678",
      6 + 5 + 9);
  KeyValueView kv;
  bytes = unknown + bytes + unknown;
  ASSERT_TRUE(decode(as_bytes(bytes), &kv));
  EXPECT_EQ(kv.key, "k");
  EXPECT_EQ(kv.lease, 4);
}

TEST(Records, AChecksumBelongsToItsRevision) {
  std::string record = text(encode({"k", "v", 1, 2, 3, 4}).view());
  RecordKey key({2, 0}, false);
  std::string stored = record + std::string(4, 0);
  store_checksum(record_checksum(key.view(), as_bytes(record)),
                 reinterpret_cast<uint8_t*>(stored.data()) + record.size());
  plugin::ByteView out;
  ASSERT_TRUE(open_record(key.view(), as_bytes(stored), &out));
  EXPECT_EQ(text(out), record);
  EXPECT_FALSE(open_record(RecordKey({3, 0}, false).view(), as_bytes(stored), &out));
  EXPECT_FALSE(open_record(RecordKey({2, 0}, true).view(), as_bytes(stored), &out));
  for (size_t i = 0; i < stored.size(); ++i) {
    std::string bad = stored;
    bad[i] = static_cast<char>(bad[i] ^ 1);
    EXPECT_FALSE(open_record(key.view(), as_bytes(bad), &out)) << i;
  }
  EXPECT_FALSE(open_record(key.view(), {stored.data(), 3}, &out));
}

TEST(Records, StateRoundTripsAndDamageIsSeen) {
  State state;
  state.batch = 9;
  state.applied = Index(77);
  state.applied_term = Term(3);
  state.revision = 12345;
  state.compacted = -1;
  state.state_hash = 0xfedcba9876543210;
  // The format before the tally of contents is read and written, too.
  for (const std::optional<Contents>& contents :
       {std::optional<Contents>(), std::optional<Contents>({{1, 2, 3}, {4, 0, 5}})}) {
    state.contents = contents;
    const std::string bytes = state.encode();
    EXPECT_EQ(bytes.size(), contents ? 96u : 56u);
    EXPECT_EQ(State::encoded_size(as_bytes(bytes)), bytes.size());
    State back;
    back.contents = Contents();
    ASSERT_TRUE(State::decode(as_bytes(bytes), &back).ok());
    EXPECT_EQ(back.batch, state.batch);
    EXPECT_EQ(back.applied, state.applied);
    EXPECT_EQ(back.applied_term, state.applied_term);
    EXPECT_EQ(back.revision, state.revision);
    EXPECT_EQ(back.compacted, state.compacted);
    EXPECT_EQ(back.state_hash, state.state_hash);
    EXPECT_EQ(back.contents, state.contents);
    for (size_t i = 0; i < bytes.size(); ++i) {
      std::string bad = bytes;
      bad[i] = static_cast<char>(bad[i] ^ 0x10);
      EXPECT_EQ(State::decode(as_bytes(bad), &back).code(),
                i < 4 ? plugin::Code::kIncompatible : plugin::Code::kCorruption)
          << i;
    }
    EXPECT_FALSE(State::decode({bytes.data(), 20}, &back).ok());
  }
}

TEST(Records, TheStateBesideAPartialEntryKeepsItsBytes) {
  std::string fixture = "QST4";
  for (const int field : {1, 2, 3, 4, 3, 6, 7, 8, 9, 10, 11, 5})
    fixture.append(1, static_cast<char>(field)).append(7, '\0');
  fixture.append("\xce\xbf\x52\xeb", 4);
  State state;
  ASSERT_TRUE(State::decode(as_bytes(fixture), &state).ok());
  EXPECT_TRUE(state.has_partial_entry);
  EXPECT_EQ(state.revision, 4);
  EXPECT_EQ(state.contents, (Contents{{7, 8, 9}, {10, 0, 11}}));
  EXPECT_EQ(state.index_records, IndexRecords::kNone);
  EXPECT_EQ(state.encode(), fixture);
  for (const IndexRecords index_records : {IndexRecords::kUnusable, IndexRecords::kComplete}) {
    state.index_records = index_records;
    State back;
    ASSERT_TRUE(State::decode(as_bytes(state.encode()), &back).ok());
    EXPECT_EQ(back.index_records, index_records);
  }
}

// Found by the fuzzer: a compaction above the current revision let the next one meet an assertion.
TEST(Records, AStateThatNoStoreCanBeInIsRefused) {
  struct Case {
    int64_t revision, compacted;
    bool good;
  };
  for (const Case& c : {Case{1, -1, true}, Case{7, 7, true}, Case{7, 0, true}, Case{7, 8, false},
                        Case{7, -2, false}, Case{0, -1, false}, Case{-5, -1, false},
                        Case{INT64_MAX, 3, false}, Case{State::kMaxRevision, 3, true}}) {
    State state, back;
    state.revision = c.revision;
    state.compacted = c.compacted;
    plugin::Status status = State::decode(as_bytes(state.encode()), &back);
    EXPECT_EQ(status.code(), c.good ? plugin::Code::kOk : plugin::Code::kCorruption)
        << c.revision << " " << c.compacted << ": " << status.text();
  }
}

}  // namespace
}  // namespace quorate::mvcc
