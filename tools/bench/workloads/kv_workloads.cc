// Puts, ranges and transactions.
#include "workloads/data.h"
#include "workloads/workloads.h"
#include "workloads/ycsb.h"

namespace quorate::bench {
namespace {

Dataset dataset_of(const Arguments& arguments, uint64_t keys) {
  return {arguments.text("prefix"), arguments.number("key-size"), keys, arguments.number("val-size"),
          arguments.number("seed")};
}

bool is_serializable(const Arguments& arguments) { return arguments.choice("consistency", "l", "s"); }
Operation::Order read_order(bool serializable) {
  return serializable ? Operation::kAny : Operation::kNotOlder;
}

// For a range over keys that this run did not write.
RangeSummary check_any_range(std::string_view response, const RangeRequest& request,
                             std::string_view* last = nullptr) {
  std::string_view previous;
  const RangeSummary summary = read_range(response, [&](const KeyValue& entry) {
    const bool inside = request.end.empty() ? entry.key == request.key
                                            : entry.key >= request.key &&
                                                  (request.end == kAllKeys || entry.key < request.end);
    if (!inside || entry.key <= previous) throw WrongResponse("a range returned a key out of range or order");
    if (request.keys_only && !entry.value.empty()) throw WrongResponse("a keys-only range returned a value");
    previous = entry.key;
  });
  if (last != nullptr) *last = previous;
  return summary;
}

void check_count(const RangeSummary& summary, const RangeRequest& request) {
  const uint64_t limited = request.limit == 0 ? summary.count : std::min(summary.count, request.limit);
  if (summary.returned != (request.count_only ? 0 : limited))
    throw WrongResponse("the keys of a range do not match its count");
}

class Put final : public Workload {
 public:
  explicit Put(const Arguments& arguments)
      : data_(dataset_of(arguments, arguments.number("key-space-size"))),
        random_(~arguments.number("seed")),
        sequential_(arguments.on("sequential-keys")),
        preload_(arguments.on("preload")),
        check_hash_(arguments.on("check-hashkv")) {}

  std::vector<std::string> kinds() const override { return {"put"}; }

  void preload(Session& session, bool show_progress) override {
    if (preload_) data_.preload(session, *this, show_progress);
  }

  void next(Operation& operation) override {
    operation.set(Method::kPut, Operation::kNewer);
    data_.append_put(operation.request, (sequential_ ? operation.number : random_.next()) % data_.keys());
    count_put(data_.entry_size());
  }

  void finish(Session& session, Result& result) override {
    if (!check_hash_) return;
    std::string read, request;
    RangeRequest{.key = kAllKeys}.append_to(read);
    append_number(request, 1, revision_of(session.call(Method::kRange, read)));
    std::map<uint64_t, uint64_t> hashes;  // by compacted revision, which the hash depends on
    for (const Endpoint& endpoint : session.target().endpoints) {
      session.call(endpoint, Method::kRange, read);  // waits until that member has the revision
      const std::string response = session.call(endpoint, Method::kHashKv, request);
      const uint64_t hash = number_of(response, 2);
      if (hashes.emplace(number_of(response, 3), hash).first->second != hash)
        ++result.errors["the endpoints have different hashes"];
      result.figures.push_back({format("hashkv_%zu", result.figures.size()), "HashKV of " + endpoint.name,
                                static_cast<double>(hash)});
    }
  }

 private:
  Dataset data_;
  Random random_;
  const bool sequential_, preload_, check_hash_;
};

class Range final : public Workload {
 public:
  explicit Range(const Arguments& arguments)
      : key_(arguments.operands[0]),
        end_(arguments.operands.size() > 1 ? arguments.operands[1] : ""),
        stream_(arguments.on("stream")),
        paginate_(arguments.on("paginate")) {
    if (arguments.on("prefix")) {
      if (!end_.empty()) throw UsageError("--prefix and END exclude each other");
      end_ = prefix_end(key_);
    }
    if (key_.empty() && end_.empty()) throw UsageError("KEY is empty; add --prefix to read all keys");
    if (key_.empty()) key_ = kAllKeys;
    request_ = {key_,
                end_,
                arguments.number("limit"),
                is_serializable(arguments),
                arguments.on("keys-only"),
                arguments.on("count-only")};
    if (stream_ && paginate_) throw UsageError("--stream and --paginate exclude each other");
    if (paginate_ && request_.limit == 0) request_.limit = 10000;
  }

  std::vector<std::string> kinds() const override { return {"range"}; }

  void next(Operation& operation) override {
    if (stream_)
      operation.set(Method::kRangeStream, Operation::kAny);
    else
      operation.set(Method::kRange, read_order(request_.serializable));
    request_.append_to(operation.request);
  }

  void check(Operation& operation, std::string_view response) override {
    std::string_view last;
    const RangeSummary summary = check_any_range(stream_ ? bytes_of(response, 1) : response, request_, &last);
    if (stream_) return;
    check_count(summary, request_);
    if (!paginate_ || !summary.more || last.empty()) return;
    const std::string after = std::string(last) + '\0';
    RangeRequest page = request_;
    page.key = after;
    operation.follow_up(Method::kRange, operation.order);
    page.append_to(operation.request);
  }

 private:
  std::string key_, end_;
  const bool stream_, paginate_;
  RangeRequest request_;
};

class TxnPut final : public Workload {
 public:
  explicit TxnPut(const Arguments& arguments)
      : data_(dataset_of(arguments, arguments.number("key-space-size"))), size_(arguments.number("txn-ops")) {
    if (size_ > data_.keys())
      throw UsageError("--txn-ops exceeds --key-space-size, but a transaction cannot put a key twice");
    if (size_ > (1 << 30) / data_.entry_size())
      throw UsageError("--txn-ops makes a transaction exceed 1 GiB");
  }

  std::vector<std::string> kinds() const override { return {"txn"}; }

  void next(Operation& operation) override {
    operation.set(Method::kTxn, Operation::kNewer);
    for (uint64_t i = 0; i < size_; ++i) {
      put_.clear();
      data_.append_put(put_, (operation.number * size_ + i) % data_.keys());
      append_txn_op(operation.request, kTxnPut, put_);
      count_put(data_.entry_size());
    }
  }

  void check(Operation&, std::string_view response) override { check_txn(response, size_); }

 private:
  Dataset data_;
  const uint64_t size_;
  std::string put_;
};

class TxnMixed final : public Workload {
 public:
  explicit TxnMixed(const Arguments& arguments)
      : data_(dataset_of(arguments, arguments.number("key-space-size"))),
        random_(~arguments.number("seed")),
        read_share_(arguments.real("rw-ratio") / (1 + arguments.real("rw-ratio"))),
        key_(arguments.operands.empty() ? data_.prefix() : arguments.operands[0]),
        end_(arguments.operands.size() > 1 ? arguments.operands[1] : arguments.text("end-key")) {
    if (key_.empty()) key_ = kAllKeys;
    if (end_.empty()) end_ = data_.end();
    read_ = {key_, end_, arguments.number("limit"), is_serializable(arguments)};
  }

  std::vector<std::string> kinds() const override { return {"read", "write"}; }

  void next(Operation& operation) override {
    inner_.clear();
    if (random_.fraction() < read_share_) {
      operation.set(Method::kTxn, read_order(read_.serializable));
      read_.append_to(inner_);
      return append_txn_op(operation.request, kTxnRange, inner_);
    }
    operation.kind = 1;
    operation.set(Method::kTxn, Operation::kNewer);
    data_.append_put(inner_, operation.number % data_.keys());
    append_txn_op(operation.request, kTxnPut, inner_);
    count_put(data_.entry_size());
  }

  void check(Operation& operation, std::string_view response) override {
    check_txn(response, 1);
    if (operation.kind == 0)
      check_count(check_any_range(bytes_of(bytes_of(response, 3), kTxnRange), read_), read_);
  }

 private:
  Dataset data_;
  Random random_;
  const double read_share_;
  std::string key_, end_, inner_;
  RangeRequest read_;
};

// Reads of preloaded keys from a random one on: single keys, or pages of `limit` keys.
class Read final : public Workload {
 public:
  explicit Read(const Arguments& arguments)
      : data_(dataset_of(arguments, arguments.number("keys"))),
        random_(~arguments.number("seed")),
        limit_(arguments.has("limit") ? std::min(arguments.number("limit"), data_.keys()) : 0),
        serializable_(is_serializable(arguments)),
        preload_(arguments.on("preload")),
        stream_(arguments.has("stream") && arguments.on("stream")),
        shuffles_(limit_ != 0 && !arguments.on("sequential-keys")),
        filler_size_(arguments.has("filler-size") ? arguments.number("filler-size") : 0) {
    if (preload_ && shuffles_ && data_.keys() > 1'000'000'000)
      throw UsageError("--keys above 1000000000 needs --sequential-keys");
    if (limit_ != 0 && arguments.on("compressible")) data_.use_pod_values();
  }

  std::vector<std::string> kinds() const override { return {limit_ == 0 ? "get" : "page"}; }

  void preload(Session& session, bool show_progress) override {
    if (!preload_) return;
    const std::vector<uint64_t> order = shuffled(shuffles_ ? data_.keys() : 0, random_);
    const uint64_t puts_per_key = filler_size_ == 0 ? 1 : 2;
    Dataset filler(data_.prefix() + "-", 16, data_.keys(), filler_size_, 0);  // sorts before the pages
    const auto make = [&](std::string& put, uint64_t number) {
      Dataset& data = number % puts_per_key == 0 ? data_ : filler;
      const uint64_t index = number / puts_per_key;
      data.append_put(put, shuffles_ ? order[index] : index);
      count_put(data.entry_size());
    };
    Preload{puts_per_key * data_.keys(), std::max(data_.entry_size(), filler.entry_size()), make, {}}.run(
        session, show_progress);
  }

  void next(Operation& operation) override {
    operation.set(stream_ ? Method::kRangeStream : Method::kRange,
                  stream_ ? Operation::kAny : read_order(serializable_));
    operation.count = std::max<uint64_t>(limit_, 1);
    operation.key = random_.below(data_.keys() - operation.count + 1);
    const std::string_view end = limit_ == 0 ? std::string_view() : data_.end();
    RangeRequest{data_.key(operation.key), end, limit_, serializable_}.append_to(operation.request);
  }

  void check(Operation& operation, std::string_view response) override {
    if (stream_) response = bytes_of(response, 1);
    const RangeSummary summary = data_.check_range(response, operation.key, operation.count, stream_);
    if (stream_ && summary.count == 0) {  // only the last chunk has it
      operation.key += summary.returned;
      operation.count -= summary.returned;
      return;
    }
    // An earlier run may have left more keys.
    if (summary.returned != operation.count || (limit_ != 0 && summary.count < data_.keys() - operation.key))
      throw WrongResponse("a range has the wrong count");
  }

 private:
  Dataset data_;
  Random random_;
  const uint64_t limit_;
  const bool serializable_, preload_, stream_, shuffles_;
  const uint64_t filler_size_;
};

template <typename T>
std::unique_ptr<Workload> make(const Arguments& arguments) {
  return std::make_unique<T>(arguments);
}

}  // namespace

std::vector<Command> kv_commands() {
  const Flag prefix{"prefix", Flag::kText, "", "Start of every key"};
  const Flag key_space{"key-space-size", Flag::kPositive, "1", "Number of different keys"};
  const Flag consistency{"consistency", Flag::kText, "l", "Reads are linearizable (l) or serializable (s)"};
  const Flag keys{"keys", Flag::kPositive, "100000", "Keys that are written first"};
  const Flag preload{"preload", Flag::kSwitch, "true", "With =false: use the keys of an earlier run"};
  const Flag key_size = key_size_flag("8"), value_size = value_size_flag("8");
  return {
      {"put", "", "Put keys", 0, 0,
       with_compaction(with_pace(
           {key_size,
            value_size,
            key_space,
            prefix,
            {"sequential-keys", Flag::kSwitch, "false", "Use the keys in order instead of at random"},
            {"preload", Flag::kSwitch, "false", "Write every key first, so that all puts overwrite"},
            {"check-hashkv", Flag::kSwitch, "false", "Compare the endpoints' hashes afterwards"}})),
       make<Put>},
      {"range", "KEY [END]", "Read one key or range repeatedly", 1, 2,
       with_pace(
           {consistency,
            {"limit", Flag::kCount, "0", "Return at most so many keys"},
            {"prefix", Flag::kSwitch, "false", "Read all keys that start with KEY"},
            {"count-only", Flag::kSwitch, "false", "Return only the count"},
            {"keys-only", Flag::kSwitch, "false", "Return no values"},
            {"stream", Flag::kSwitch, "false", "Use RangeStream"},
            {"paginate", Flag::kSwitch, "false", "Read the range in pages of --limit, or 10000, keys"}}),
       make<Range>},
      {"txn-put", "", "Put keys in transactions", 0, 0,
       with_compaction(with_pace({key_size,
                                  value_size,
                                  key_space,
                                  prefix,
                                  {"txn-ops", Flag::kPositive, "1", "Puts per transaction"}})),
       make<TxnPut>},
      {"txn-mixed", "[KEY [END]]", "Mix transactions that read a range with ones that put a key", 0, 2,
       with_compaction(
           with_pace({key_size,
                      value_size,
                      key_space,
                      prefix,
                      consistency,
                      {"end-key", Flag::kText, "", "End of the range; by default that of --prefix"},
                      {"limit", Flag::kCount, "1000", "Return at most so many keys"},
                      {"rw-ratio", Flag::kReal, "1", "Reads per write"}})),
       make<TxnMixed>},
      {"get", "", "Write keys, then read them at random", 0, 0,
       with_pace({keys, key_size, value_size_flag("256"), prefix_flag("get"), consistency, preload}),
       make<Read>},
      {"list", "", "Write keys, then read pages that start at random ones", 0, 0,
       with_pace(
           {keys, key_size, value_size_flag("4096"), prefix_flag("list"), consistency, preload,
            Flag{"limit", Flag::kPositive, "500", "Keys per page"},
            Flag{"stream", Flag::kSwitch, "false", "Read each page by RangeStream"},
            Flag{"compressible", Flag::kSwitch, "true",
                 "With =false: random values, instead of the text of pods"},
            Flag{"sequential-keys", Flag::kSwitch, "false", "Write the keys in order instead of at random"},
            Flag{"filler-size", Flag::kSize, "0",
                 "After each key, write a value of this size that is not read"}}),
       make<Read>},
      {"ycsb", "A|B|C|D|E|F", "Write keys, then run a core mix of YCSB", 1, 1,
       with_compaction(with_pace(
           {keys, key_size_flag("16"), value_size_flag("1000"), prefix_flag("ycsb"), consistency, preload})),
       make_ycsb},
  };
}

}  // namespace quorate::bench
