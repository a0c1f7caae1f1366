// Watch and keep-alive streams that have no thread and read only on request, so that a test can hold
// thousands or stop reading.
#pragma once

#include "system/bystander/client.h"

namespace quorate::test::bystander {

template <typename Request, typename Response>
class Stream {
 public:
  template <typename Stub, typename Open>
  Stream(const Client& client, Open Stub::*open) : context_(client) {
    Stub stub(client.channel);
    stream_ = (stub.*open)(&context_);
  }
  ~Stream() {
    context_.TryCancel();
    if (!has_ended_) (void)finish();
  }

  void write(const Request& request) {
    if (has_ended_ || !stream_->Write(request)) fail();
  }
  Response read() {
    Response response;
    if (has_ended_ || !stream_->Read(&response)) fail();
    return response;
  }

 private:
  grpc::Status finish() {
    has_ended_ = true;
    for (Response unread; stream_->Read(&unread);) continue;
    return stream_->Finish();
  }
  [[noreturn]] void fail() {
    if (!has_ended_) status_ = finish();
    throw CallError("stream ended: " + status_.error_message());
  }

  CallContext context_;
  std::unique_ptr<grpc::ClientReaderWriter<Request, Response>> stream_;
  bool has_ended_ = false;
  grpc::Status status_;
};

class Watch {
 public:
  explicit Watch(const Client& client) : stream_(client, &pb::Watch::Stub::Watch) {}
  // Creates one watch, and waits for the confirmation.
  Watch(const Client& client, const std::string& fields) : Watch(client) {
    create(fields);
    require(read().created(), "the watch was not created");
  }

  void create(const std::string& fields) {
    stream_.write(parse<pb::WatchRequest>("create_request {" + fields + "}"));
  }
  pb::WatchResponse read() {
    pb::WatchResponse response = stream_.read();
    require(response.compact_revision() == 0, "watch cancelled: compacted");
    require(!response.canceled(), "watch cancelled: " + response.cancel_reason());
    return response;
  }
  // Returns the last of them.
  mvccpb::Event read_events(int count) {
    pb::WatchResponse response;
    for (; count > 0; count -= response.events_size()) response = read();
    require(count == 0, "the watch delivered too many events");
    return *response.events().rbegin();
  }

 private:
  Stream<pb::WatchRequest, pb::WatchResponse> stream_;
};

class KeepAlive {
 public:
  KeepAlive(const Client& client, int64_t lease) : stream_(client, &Lease::LeaseKeepAlive) {
    request_.set_id(lease);
  }

  void send() { stream_.write(request_); }
  int64_t read_ttl() { return stream_.read().ttl(); }

 private:
  Stream<pb::LeaseKeepAliveRequest, pb::LeaseKeepAliveResponse> stream_;
  pb::LeaseKeepAliveRequest request_;
};

}  // namespace quorate::test::bystander
