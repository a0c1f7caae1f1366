#include "support/cluster/load.h"

#include <algorithm>
#include <random>

#include "rpc.grpc.pb.h"
#include "support/process_server/api_client.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace api = etcdserverpb;
using Outcome = Operation::Outcome;

int64_t now_ns() { return std::chrono::steady_clock::now().time_since_epoch().count(); }

namespace {

// What says that nothing was done. Everything else may have happened all the same.
bool is_refusal(const grpc::Status& status) {
  static const char* const kTexts[] = {"etcdserver: no leader", "etcdserver: too many requests"};
  return std::any_of(std::begin(kTexts), std::end(kTexts),
                     [&](const char* text) { return status.error_message() == text; });
}

std::vector<Found> found_in(const api::RangeResponse& response) {
  std::vector<Found> found;
  for (const auto& kv : response.kvs()) found.push_back({kv.key(), kv.value(), kv.mod_revision()});
  return found;
}

void fill(const Reading& reading, api::RangeRequest* request) {
  request->set_key(reading.key);
  request->set_range_end(reading.end);
}

}  // namespace

// ---- One client

class Load::Client {
 public:
  Client(Load* load, int number)
      : load_(*load),
        number_(number),
        random_(load->options_.seed * 1000 + static_cast<uint64_t>(number)),
        place_(static_cast<size_t>(number)) {}

  void run() {
    while (!load_.stopped_) {
      if (!stub_) connect();
      Operation operation;
      operation.begin_ns = now_ns();
      const grpc::Status status = do_something(&operation);
      operation.end_ns = now_ns();
      operation.outcome = status.ok()          ? Outcome::kDone
                          : is_refusal(status) ? Outcome::kRefused
                                               : Outcome::kUnknown;
      load_.take(std::move(operation), status);
      if (!status.ok()) stub_.reset();
      std::this_thread::sleep_for(load_.options_.pause);
    }
  }

 private:
  // A member that is paused or cut off does not refuse: the client goes on to the next one soon.
  void connect() {
    stub_ = api::KV::NewStub(connect_to(load_.endpoint(place_++), {}, Millis(kSanitized ? 10'000 : 500)));
  }

  grpc::Status do_something(Operation* o) {
    const uint64_t what = load_.options_.only_puts ? 0 : random_() % 100;
    if (what < 25) return put(o);
    if (what < 45) return change_several(o);
    if (what < 60) return compare_and_put(o);
    if (what < 75) return read(o, {key(), "", {}});
    if (what < 88) return read(o, {key(), "l", {}});
    return read_apart(o);
  }

  std::string key() {
    if (load_.options_.only_puts) return "k" + std::to_string(number_);
    return "k" + std::to_string(10 + random_() % static_cast<uint64_t>(load_.options_.keys));
  }
  std::string value() { return "v" + std::to_string(number_) + "." + std::to_string(++written_); }

  void prepare(grpc::ClientContext* context) const {
    context->set_deadline(std::chrono::system_clock::now() + load_.options_.patience);
  }

  grpc::Status put(Operation* o) {
    o->changes = {{key(), value()}};
    api::PutRequest request;
    request.set_key(o->changes[0].key);
    request.set_value(*o->changes[0].value);
    grpc::ClientContext context;
    prepare(&context);
    api::PutResponse response;
    const grpc::Status status = stub_->Put(&context, request, &response);
    o->revision = response.header().revision();
    return status;
  }

  grpc::Status change_several(Operation* o) {
    const std::string v = value();
    o->changes = {{key(), v}};
    for (int i = 0; i < 2; ++i) {
      const std::string k = key();
      if (std::any_of(o->changes.begin(), o->changes.end(), [&](const Change& c) { return c.key == k; }))
        continue;
      o->changes.push_back({k, random_() % 3 == 0 ? std::optional<std::string>() : v});
    }
    api::TxnRequest request;
    add_changes(*o, &request);
    api::TxnResponse response;
    return transact(o, request, &response);
  }

  grpc::Status compare_and_put(Operation* o) {
    const std::string k = key();
    const int64_t last = seen_.contains(k) ? seen_[k] : 0;
    o->changes = {{k, value()}};
    o->condition = {k, last, true};
    api::TxnRequest request;
    auto* compare = request.add_compare();
    compare->set_key(k);
    compare->set_target(api::Compare_CompareTarget_MOD);
    compare->set_mod_revision(last);
    add_changes(*o, &request);
    const Reading reading{k, "", {}};
    fill(reading, request.add_failure()->mutable_request_range());
    api::TxnResponse response;
    const grpc::Status status = transact(o, request, &response);
    if (!status.ok() || response.succeeded()) return status;
    o->changes.clear();
    o->condition->held = false;
    o->readings = {reading};
    take_readings(o, response);
    return status;
  }

  // One key or a range, by itself.
  grpc::Status read(Operation* o, Reading reading) {
    api::RangeRequest request;
    fill(reading, &request);
    grpc::ClientContext context;
    prepare(&context);
    api::RangeResponse response;
    const grpc::Status status = stub_->Range(&context, request, &response);
    o->revision = response.header().revision();
    reading.found = found_in(response);
    o->readings = {std::move(reading)};
    remember(*o);
    return status;
  }

  // Two places at one moment.
  grpc::Status read_apart(Operation* o) {
    o->readings = {{key(), "", {}}, {key(), "l", {}}};
    api::TxnRequest request;
    for (const Reading& r : o->readings) fill(r, request.add_success()->mutable_request_range());
    api::TxnResponse response;
    const grpc::Status status = transact(o, request, &response);
    if (status.ok()) take_readings(o, response);
    return status;
  }

  static void add_changes(const Operation& o, api::TxnRequest* request) {
    for (const Change& c : o.changes) {
      if (!c.value) {
        request->add_success()->mutable_request_delete_range()->set_key(c.key);
        continue;
      }
      auto* put = request->add_success()->mutable_request_put();
      put->set_key(c.key);
      put->set_value(*c.value);
    }
  }

  grpc::Status transact(Operation* o, const api::TxnRequest& request, api::TxnResponse* response) {
    grpc::ClientContext context;
    prepare(&context);
    const grpc::Status status = stub_->Txn(&context, request, response);
    o->revision = response->header().revision();
    return status;
  }

  void take_readings(Operation* o, const api::TxnResponse& response) {
    for (int i = 0; i < response.responses_size(); ++i)
      o->readings[static_cast<size_t>(i)].found = found_in(response.responses(i).response_range());
    remember(*o);
  }

  void remember(const Operation& o) {
    for (const Reading& r : o.readings)
      for (const Found& f : r.found) seen_[f.key] = f.mod_revision;
  }

  Load& load_;
  const int number_;
  std::mt19937_64 random_;
  size_t place_;
  std::unique_ptr<api::KV::Stub> stub_;
  std::map<std::string, int64_t> seen_;  // keys' last changes, as far as this client knows
  int written_ = 0;
};

// ---- All of them

Load::Load(std::vector<std::string> endpoints, const LoadOptions& options)
    : options_(options), endpoints_(std::move(endpoints)) {
  for (int i = 0; i < options.clients; ++i) threads_.emplace_back([this, i] { Client(this, i).run(); });
}

void Load::stop() {
  stopped_ = true;
  for (std::thread& thread : threads_) thread.join();
  threads_.clear();
}

std::string Load::endpoint(size_t number) const {
  std::lock_guard lock(mutex_);
  return endpoints_[number % endpoints_.size()];
}

void Load::set_endpoints(std::vector<std::string> endpoints) {
  std::lock_guard lock(mutex_);
  endpoints_ = std::move(endpoints);
}

void Load::take(Operation operation, const grpc::Status& status) {
  std::lock_guard lock(mutex_);
  if (!status.ok())
    ++errors_[std::to_string(status.error_code()) + ": " + status.error_message()];
  else if (!operation.changes.empty()) {
    acknowledged_ns_.push_back(operation.end_ns);
    ++changes_;
  }
  history_.push_back(std::move(operation));
}

bool Load::progress(uint64_t count, Millis limit) const {
  const uint64_t before = changes_;
  return wait_until(limit, [&] { return changes_ >= before + count; });
}

std::string Load::unexpected_errors() const {
  const std::string retryable = std::to_string(grpc::StatusCode::UNAVAILABLE) + ": ";
  std::string text;
  for (const auto& [error, count] : errors_)
    if (!error.starts_with(retryable)) text += std::to_string(count) + " x " + error + "\n";
  return text;
}

Millis Load::longest_gap(int64_t from_ns, Millis window) const {
  const int64_t to_ns = from_ns + std::chrono::nanoseconds(window).count();
  std::vector<int64_t> times;
  {
    std::lock_guard lock(mutex_);
    times = acknowledged_ns_;
  }
  std::sort(times.begin(), times.end());
  // From the last one before the moment to the first one after the window.
  auto at = std::lower_bound(times.begin(), times.end(), from_ns);
  int64_t last = at == times.begin() ? from_ns : *std::prev(at), longest = 0;
  for (; at != times.end() && last < to_ns; ++at) {
    longest = std::max(longest, *at - last);
    last = *at;
  }
  if (last < to_ns) longest = std::max(longest, now_ns() - last);
  return std::chrono::duration_cast<Millis>(std::chrono::nanoseconds(longest));
}

// ---- Afterwards

std::string read_log(const std::shared_ptr<grpc::Channel>& channel, int64_t to,
                     std::vector<LoggedChange>* log) {
  WatchStream watch(channel);
  api::WatchRequest request;
  auto* create = request.mutable_create_request();
  create->set_key(std::string(1, '\0'));
  create->set_range_end(std::string(1, '\0'));
  create->set_start_revision(1);
  watch.send(request);
  while (log->empty() || log->back().revision < to) {
    api::WatchResponse response;
    if (!watch.next(&response, Millis(20000))) return "a watch ends before revision " + std::to_string(to);
    if (response.canceled()) return "a watch is cancelled: " + response.ShortDebugString();
    for (const auto& event : response.events()) {
      LoggedChange change{event.kv().mod_revision(), {event.kv().key(), {}}};
      if (event.type() == mvccpb::Event::PUT) change.change.value = event.kv().value();
      if (!log->empty() && change.revision < log->back().revision) return "a watch goes back in time";
      log->push_back(std::move(change));
    }
  }
  return "";
}

namespace {

std::string hash_at(const std::shared_ptr<grpc::Channel>& channel, int64_t revision, uint32_t* hash) {
  api::HashKVRequest request;
  request.set_revision(revision);
  const auto answer = UnaryCaller(channel).call("HashKV", request);
  if (!answer.status.ok()) return "HashKV: " + answer.status.error_message();
  *hash = static_cast<const api::HashKVResponse&>(*answer.message).hash();
  return "";
}

// The last read gets the first one's answer: true of its time, and long over.
std::string plant_stale_read(std::vector<Operation> history, const std::vector<LoggedChange>& log) {
  const auto is_read = [](const Operation& o) { return o.outcome == Outcome::kDone && o.changes.empty(); };
  const auto first = std::find_if(history.begin(), history.end(), is_read);
  const auto last = std::find_if(history.rbegin(), history.rend(), is_read);
  if (first == history.end()) return "";  // clients that only write
  if (first->revision >= last->revision) return "hardly anything was read";
  last->revision = first->revision;
  last->readings = first->readings;
  last->condition = first->condition;
  const std::string found = check_history(std::move(history), log);
  return found.find("a stale read") == found.npos ? "a planted stale read goes unnoticed: '" + found + "'"
                                                  : "";
}

}  // namespace

std::string check_cluster(Cluster& cluster, const Load& load) {
  api::RangeRequest request;
  request.set_key("k");
  const auto answer = UnaryCaller(cluster[0].connect()).call("Range", request);
  if (!answer.status.ok()) return "cannot read: " + answer.status.error_message();
  const int64_t revision = static_cast<const api::RangeResponse&>(*answer.message).header().revision();
  if (!cluster.caught_up()) return "a member does not catch up";
  std::vector<LoggedChange> log;
  uint32_t hash = 0;
  for (size_t i = 0; i < cluster.size(); ++i) {
    const auto channel = cluster[i].connect();
    uint32_t other = 0;
    if (std::string error = hash_at(channel, revision, &other); !error.empty()) return error;
    if (i != 0 && other != hash) return cluster.name(i) + " holds other data than " + cluster.name(0);
    hash = other;
  }
  if (std::string error = read_log(cluster[0].connect(), revision, &log); !error.empty()) return error;
  if (std::string error = check_history(load.history(), log); !error.empty()) return error;
  return load.history().size() < 500 ? "" : plant_stale_read(load.history(), log);
}

}  // namespace quorate::test
