#include "system/e2e/player.h"

#include <algorithm>

#include "base/crc32c.h"
#include "support/e2e/scripts.h"

namespace quorate::test {
namespace {

constexpr int kStepsPerWatch = 50;  // at most

// Clears the leases in the responses to keys_only ranges, which etcd 3.4 fills and 3.7.1 does not.
void clear_leases(const etcdserverpb::RangeRequest& request, etcdserverpb::RangeResponse* response) {
  if (!request.keys_only()) return;
  for (auto& kv : *response->mutable_kvs()) kv.clear_lease();
}

void clear_leases(const etcdserverpb::TxnRequest& request, etcdserverpb::TxnResponse* response) {
  const auto& ops = response->succeeded() ? request.success() : request.failure();
  for (int i = 0; i < std::min(ops.size(), response->responses_size()); ++i) {
    etcdserverpb::ResponseOp& op = *response->mutable_responses(i);
    if (op.has_response_range()) clear_leases(ops[i].request_range(), op.mutable_response_range());
    if (op.has_response_txn()) clear_leases(ops[i].request_txn(), op.mutable_response_txn());
  }
}

void mask_for_34(const google::protobuf::Message& request, google::protobuf::Message* response) {
  if (auto* range = dynamic_cast<etcdserverpb::RangeResponse*>(response))
    clear_leases(dynamic_cast<const etcdserverpb::RangeRequest&>(request), range);
  if (auto* txn = dynamic_cast<etcdserverpb::TxnResponse*>(response))
    clear_leases(dynamic_cast<const etcdserverpb::TxnRequest&>(request), txn);
}

// The remaining time of a lease, and the order of the leases, depend on the clock.
void mask_lease_times(google::protobuf::Message* response) {
  if (auto* lease = dynamic_cast<etcdserverpb::LeaseTimeToLiveResponse*>(response); lease && lease->ttl() > 0)
    lease->set_ttl(lease->grantedttl());
  if (auto* list = dynamic_cast<etcdserverpb::LeaseLeasesResponse*>(response)) {
    std::sort(list->mutable_leases()->begin(), list->mutable_leases()->end(),
              [](const auto& a, const auto& b) { return a.id() < b.id(); });
  }
}

// etcd 3.4 does not validate the sort, crashes on an unknown target, and takes a negative revision for none.
bool is_degenerate(const etcdserverpb::RangeRequest& r) {
  return r.revision() < 0 || !etcdserverpb::RangeRequest::SortOrder_IsValid(r.sort_order()) ||
         !etcdserverpb::RangeRequest::SortTarget_IsValid(r.sort_target());
}

bool is_degenerate(const etcdserverpb::TxnRequest& txn) {
  const auto is_invalid = [](const etcdserverpb::RequestOp& op) {
    return is_degenerate(op.request_range()) || (op.has_request_txn() && is_degenerate(op.request_txn()));
  };
  return std::ranges::any_of(txn.success(), is_invalid) || std::ranges::any_of(txn.failure(), is_invalid);
}

// RangeStream refuses the others.
bool can_stream(const etcdserverpb::RangeRequest& r) {
  using Range = etcdserverpb::RangeRequest;
  return (r.sort_order() == Range::NONE ||
          (r.sort_order() == Range::ASCEND && r.sort_target() == Range::KEY)) &&
         r.min_mod_revision() == 0 && r.max_mod_revision() == 0 && r.min_create_revision() == 0 &&
         r.max_create_revision() == 0;
}

}  // namespace

Player::Player(const Server& server, uint64_t seed, const Frame& frame, Reference reference)
    : frame_(frame),
      reference_(reference),
      has_range_stream_(&server.kind() != &etcd_34()),
      generator_(seed),
      channel_(server.connect()),
      normaliser_(server, identity_of(channel_)) {}

std::string Player::step() {
  GeneratedRequest request = generator_.next();
  request_ = request.text();
  // In etcd, a compaction races with the watches that are still catching up.
  const std::string events = ++steps_ % kStepsPerWatch == 0 || request.is("Compact") ? close_watches() : "";
  if (skips(request)) return "";
  if (request.is("Watch")) return events + open_watch(request);
  if (request.is("RangeStream") && !has_range_stream_)
    request = GeneratedRequest::of("etcdserverpb.KV.Range", *request.message);
  frame_.into(request.message.get());
  return events + call(request);
}

bool Player::skips(const GeneratedRequest& request) const {
  if (frame_.base != 0 && request.is("HashKV")) return true;  // it covers the keys outside the frame
  if (reference_ != Reference::kEtcd34) return false;
  // etcd 3.4 compacts one more tombstone, and reports progress to a watch that is behind.
  if (request.is("HashKV") || request.is("Watch")) return true;
  if (const auto* txn = dynamic_cast<const etcdserverpb::TxnRequest*>(request.message.get()))
    return is_degenerate(*txn);
  const auto* range = dynamic_cast<const etcdserverpb::RangeRequest*>(request.message.get());
  return range != nullptr && (is_degenerate(*range) || (request.is("RangeStream") && !can_stream(*range)));
}

// On the wire, every kind of call is a bidirectional stream. The chunks of a RangeStream are merged.
std::string Player::call(const GeneratedRequest& request) {
  using google::protobuf::Message;
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + frame_.patience());
  const std::string path = request.path();
  const grpc::internal::RpcMethod method(path.c_str(), grpc::internal::RpcMethod::BIDI_STREAMING);
  const std::unique_ptr<grpc::ClientReaderWriter<Message, Message>> stream(
      grpc::internal::ClientReaderWriterFactory<Message, Message>::Create(channel_.get(), method, &context));
  stream->WriteLast(*request.message, {});
  const std::unique_ptr<Message> merged = request.new_response(), part = request.new_response();
  while (stream->Read(part.get())) merged->MergeFrom(*part);
  if (const grpc::Status status = stream->Finish(); !status.ok()) {
    // Of several faults in a transaction, etcd 3.4 may name another one.
    return reference_ == Reference::kEtcd34 && request.is("Txn") ? "refused" : normaliser_.status(status);
  }

  auto* chunks = dynamic_cast<etcdserverpb::RangeStreamResponse*>(merged.get());
  Message* response = chunks != nullptr ? chunks->mutable_range_response() : merged.get();
  frame_.out_of(response);
  generator_.observe(*response);
  mask_lease_times(response);
  if (reference_ == Reference::kEtcd34) mask_for_34(*request.message, response);
  return normaliser_.text(*response);
}

std::string Player::open_watch(const GeneratedRequest& request) {
  etcdserverpb::WatchRequest create = dynamic_cast<const etcdserverpb::WatchRequest&>(*request.message);
  OpenWatch watch{std::make_unique<WatchStream>(channel_), request_,
                  create.create_request().start_revision()};
  frame_.into(&create);
  watch.stream->send(create);
  etcdserverpb::WatchResponse response;
  if (!watch.stream->next(&response, kCallLimit)) return "no response";
  if (!response.canceled()) watches_.push_back(std::move(watch));
  frame_.out_of(&response);
  return normaliser_.text(response);
}

// Reads up to the current revision. How the events are spread over responses is the server's choice.
std::string Player::read_watch(const OpenWatch& watch) const {
  etcdserverpb::WatchRequest progress;
  progress.mutable_progress_request();
  std::string text;
  // A watch that is behind gets no progress, so the request is repeated.
  const bool is_complete = wait_until(kCallLimit, [&] {
    watch.stream->send(progress);
    for (etcdserverpb::WatchResponse response; watch.stream->next(&response, Millis(20));) {
      frame_.out_of(&response);
      for (const auto& event : response.events()) {
        // Only a frame has an event at the first revision: the delete that has cleared it.
        if (event.kv().mod_revision() > 1) text.append(normaliser_.text(event)).append("\n");
      }
      if (!response.events().empty()) continue;
      text.append(normaliser_.text(response)).append("\n");
      return true;
    }
    return false;
  });
  return is_complete ? text : text + "no progress\n";
}

std::string Player::close_watches() {
  std::string text;
  for (const OpenWatch& watch : watches_) {
    // A watch of a future revision gets no progress either.
    if (watch.start_revision <= generator_.revision())
      text.append(watch.request).append("\n").append(read_watch(watch));
  }
  watches_.clear();
  return text;
}

std::string recorded_history() { return testdata("recorded-3.7.1-random.txt"); }

std::string checksum(const std::string& response_text) {
  char text[16];
  snprintf(text, sizeof text, "%08x", crc32c(response_text.data(), response_text.size()));
  return text;
}

std::string play_recorded(Player& player) {
  const std::vector<std::string> expected = split_lines(read_text(recorded_history()));
  if (expected.size() != kRecordedSteps + 1u) return "the recording is missing or of another length";
  for (size_t i = 0; i < kRecordedSteps; ++i) {
    const std::string response_text = player.step();
    if (player.frame().base != 0 && response_text.empty()) continue;
    if (checksum(response_text) == expected[i + 1]) continue;
    return "seed " + std::to_string(kRecordedSeed) + ", step " + std::to_string(i) + "\n" + player.request() +
           "\n" + response_text + "\netcd 3.7.1 responded differently (set QUORATE_ETCD_NEW to see how)";
  }
  return "";
}

}  // namespace quorate::test
