// The etcd messages that the workloads use, encoded and decoded in place. A protobuf library would cost more
// CPU than the rest of the client, which often shares its cores with the server.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base.h"

namespace quorate::bench {

inline void append_varint(std::string& out, uint64_t value) {
  for (; value >= 128; value >>= 7) out += static_cast<char>(value | 128);
  out += static_cast<char>(value);
}

inline void append_number(std::string& out, int field, uint64_t value) {
  append_varint(out, field << 3);
  append_varint(out, value);
}

// The caller appends `size` bytes next.
inline void append_length(std::string& out, int field, size_t size) {
  append_varint(out, field << 3 | 2);
  append_varint(out, size);
}

inline void append_bytes(std::string& out, int field, std::string_view bytes) {
  append_length(out, field, bytes.size());
  out += bytes;
}

// Iterates over the fields of an encoded message. Throws WrongResponse if it is malformed.
class FieldReader {
 public:
  explicit FieldReader(std::string_view message) : rest_(message) {}

  bool next() {
    if (rest_.empty()) return false;
    const uint64_t tag = varint();
    field = static_cast<int>(tag >> 3);
    number = 0;
    bytes = {};
    switch (tag & 7) {
      case 0:
        number = varint();
        return true;
      case 1:
        take(8);
        return true;
      case 2:
        bytes = take(varint());
        return true;
      case 5:
        take(4);
        return true;
      default:
        malformed();
    }
  }

  int field = 0;
  uint64_t number = 0;
  std::string_view bytes;

 private:
  [[noreturn]] static void malformed() { throw WrongResponse("malformed protobuf in a response"); }

  uint64_t varint() {
    uint64_t value = 0;
    for (int shift = 0; shift < 64; shift += 7) {
      const auto byte = static_cast<uint8_t>(take(1)[0]);
      value |= static_cast<uint64_t>(byte & 127) << shift;
      if (byte < 128) return value;
    }
    malformed();
  }

  std::string_view take(uint64_t size) {
    if (size > rest_.size()) malformed();
    const std::string_view taken(rest_.data(), size);
    rest_.remove_prefix(size);
    return taken;
  }

  std::string_view rest_;
};

// The first occurrence of a field, or its default.
inline uint64_t number_of(std::string_view message, int field) {
  for (FieldReader reader(message); reader.next();)
    if (reader.field == field) return reader.number;
  return 0;
}

inline std::string_view bytes_of(std::string_view message, int field) {
  for (FieldReader reader(message); reader.next();)
    if (reader.field == field) return reader.bytes;
  return {};
}

// From the header of any response.
inline uint64_t revision_of(std::string_view response) { return number_of(bytes_of(response, 1), 3); }

struct KeyValue {
  explicit KeyValue(std::string_view message) {
    for (FieldReader reader(message); reader.next();) {
      if (reader.field == 1) key = reader.bytes;
      if (reader.field == 3) mod_revision = reader.number;
      if (reader.field == 5) value = reader.bytes;
    }
  }
  std::string_view key, value;
  uint64_t mod_revision = 0;
};

// Calls `visit` for each KeyValue of a RangeResponse.
struct RangeSummary {
  uint64_t returned = 0, count = 0;
  bool more = false;
};
template <typename Visit>
RangeSummary read_range(std::string_view response, Visit visit) {
  RangeSummary summary;
  for (FieldReader reader(response); reader.next();) {
    if (reader.field == 3) summary.more = reader.number != 0;
    if (reader.field == 4) summary.count = reader.number;
    if (reader.field != 2) continue;
    visit(KeyValue(reader.bytes));
    ++summary.returned;
  }
  return summary;
}

struct RangeRequest {
  std::string_view key, end;
  uint64_t limit = 0;
  bool serializable = false, keys_only = false, count_only = false;
  uint64_t revision = 0;

  void append_to(std::string& out) const {
    append_bytes(out, 1, key);
    if (!end.empty()) append_bytes(out, 2, end);
    if (limit != 0) append_number(out, 3, limit);
    if (revision != 0) append_number(out, 4, revision);
    if (serializable) append_number(out, 7, 1);
    if (keys_only) append_number(out, 8, 1);
    if (count_only) append_number(out, 9, 1);
  }
};

// As a key: the first of all keys. As the end of a range: no end.
constexpr std::string_view kAllKeys("\0", 1);

// The first key after all keys with this prefix.
inline std::string prefix_end(std::string_view prefix) {
  std::string end(prefix);
  while (!end.empty() && end.back() == '\xff') end.pop_back();
  if (end.empty()) return std::string(kAllKeys);
  ++end.back();
  return end;
}

// The field numbers of RequestOp and ResponseOp.
enum TxnOp { kTxnRange = 1, kTxnPut = 2, kTxnDelete = 3 };

// Adds an encoded request to the success branch of a TxnRequest.
inline void append_txn_op(std::string& txn, TxnOp op, std::string_view request) {
  std::string head;
  append_length(head, op, request.size());
  append_length(txn, 2, head.size() + request.size());
  txn += head;
  txn += request;
}

// Adds the condition "the key was last modified at this revision"; 0: the key does not exist.
inline void append_txn_compare(std::string& txn, std::string_view key, uint64_t mod_revision) {
  std::string compare;
  append_number(compare, 2, 2);  // target: MOD
  append_bytes(compare, 3, key);
  append_number(compare, 6, mod_revision);
  append_bytes(txn, 1, compare);
}

inline void check_txn(std::string_view response, uint64_t operations) {
  bool succeeded = false;
  uint64_t responses = 0;
  for (FieldReader reader(response); reader.next();) {
    if (reader.field == 2) succeeded = reader.number != 0;
    if (reader.field == 3) ++responses;
  }
  if (!succeeded) throw WrongResponse("a transaction whose condition holds did not succeed");
  if (responses != operations) throw WrongResponse("a transaction has the wrong number of responses");
}

}  // namespace quorate::bench
