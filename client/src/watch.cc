// A watch that outlives its stream.
#include <algorithm>
#include <functional>
#include <mutex>

#include "quorate/client/connection.h"
#include "quorate/client/proto/rpc.pb.h"
#include "retry.h"

namespace quorate::client {
namespace {

namespace pb = etcdserverpb;

constexpr int kMaxLogins = 3;
constexpr Duration kFirstCreateTimeout{2000};  // doubles with each member that misses it
constexpr int64_t kAllWatches = -1;            // the id in the response to a progress request

// The reason is plain text, or "rpc error: code = NAME desc = TEXT".
Status cancellation(const pb::WatchResponse& response, const std::string& endpoint) {
  if (response.compact_revision() != 0)
    return {Code::kOutOfRange, "etcdserver: mvcc: required revision has been compacted", endpoint};
  const std::string& reason = response.cancel_reason();
  for (int number = 1; number <= static_cast<int>(Code::kUnauthenticated); ++number) {
    const auto code = static_cast<Code>(number);
    const std::string prefix = std::string("rpc error: code = ").append(code_name(code)).append(" desc = ");
    if (reason.starts_with(prefix)) return {code, reason.substr(prefix.size()), endpoint};
  }
  return {Code::kFailedPrecondition, reason.empty() ? "etcdserver: watch canceled" : reason, endpoint};
}

class ResumingWatch final : public WatchStream {
 public:
  ResumingWatch(std::shared_ptr<Connection> connection, const pb::WatchCreateRequest& request,
                const CallOptions& call)
      : connection_(std::move(connection)),
        call_(call),
        deadline_(deadline_after(call.timeout.value_or(kNoTimeout))),
        on_stop_(call.stop, [this] { stop_.request_stop(); }) {
    *request_.mutable_create_request() = request;
    call_.stop = stop_.get_token();
  }

  Status start() {
    return connect(std::min(deadline_, deadline_after(connection_->options().request_timeout)), created_);
  }

  const pb::WatchResponse& created() const override { return created_; }

  Status next(pb::WatchResponse& response) override {
    while (status_.ok()) {
      if (stop_.stop_requested()) {
        status_ = canceled();
      } else if (!read_whole(response)) {
        response.Clear();
        status_ = stream_->status();
        if (status_.ok() || is_member_failure(status_) || is_token_refusal(status_))
          status_ = connect(deadline_, response);
      } else if (response.canceled() || response.compact_revision() != 0) {
        status_ = cancellation(response, stream_->endpoint());
      } else if (advance(response)) {
        return {};
      }
    }
    return status_;
  }

  void request_progress() override {
    pb::WatchRequest request;
    request.mutable_progress_request();
    std::unique_lock lock(mutex_);
    const std::shared_ptr<Stream> stream = stream_;
    lock.unlock();
    stream->write(request);
  }

  void cancel() override { stop_.request_stop(); }

 private:
  int64_t next_revision() const { return request_.create_request().start_revision(); }
  void resume_at(int64_t revision) { request_.mutable_create_request()->set_start_revision(revision); }

  // Creates the watch on some member. `response` is the confirmation or the refusal.
  Status connect(Deadline limit, pb::WatchResponse& response) {
    Duration create_timeout = kFirstCreateTimeout;
    Status status = timed_out();
    for (int logins = 0; backoff_.wait(limit, call_.stop);) {
      call_.timeout = time_until(deadline_);
      Result<std::unique_ptr<Stream>> opened = connection_->stream("/etcdserverpb.Watch/Watch", call_);
      if (!opened.ok()) {
        status = opened.status();
        if (is_member_failure(status)) continue;
        return status;
      }
      Stream& stream = **opened;
      stream.write(request_);
      if (!stream.read_within(response, std::min(create_timeout, time_until(limit)))) {
        status = stream.status();
        if (status.ok()) status = {Code::kUnavailable, "the server ended the watch", stream.endpoint()};
        if (status.code == Code::kDeadlineExceeded)
          create_timeout = std::min(create_timeout * 2, Duration(60000));
      } else if (response.canceled()) {
        status = cancellation(response, stream.endpoint());
      } else {
        if (next_revision() == 0) resume_at(response.header().revision() + 1);
        const std::lock_guard lock(mutex_);
        stream_ = std::move(*opened);
        return {};
      }
      if (is_member_failure(status)) continue;
      // etcd 3.4 refuses an expired token as "permission denied".
      const bool login_may_help = is_token_refusal(status) || status.code == Code::kPermissionDenied;
      if (!login_may_help || ++logins == kMaxLogins || !stream.discard_token()) return status;
    }
    return stop_.stop_requested() ? canceled() : status;
  }

  // Fragments of an interrupted response are dropped: the next stream sends that revision again.
  bool read_whole(pb::WatchResponse& response) {
    if (!stream_->read(response)) return false;
    for (pb::WatchResponse part; response.fragment();) {
      if (!stream_->read(part)) return false;
      response.MergeFrom(part);
      response.set_fragment(part.fragment());
    }
    backoff_ = {};
    return true;
  }

  // Moves the resume point. False if the response is of no use to the caller.
  bool advance(const pb::WatchResponse& response) {
    if (!response.events().empty()) {
      resume_at(response.events().rbegin()->kv().mod_revision() + 1);
      return true;
    }
    // Older etcd responds to a progress request ahead of events that it has yet to send.
    if (response.watch_id() == kAllWatches) return true;
    if (response.header().revision() + 1 < next_revision()) return false;  // from a member that lags
    resume_at(response.header().revision() + 1);
    return true;
  }

  const std::shared_ptr<Connection> connection_;
  CallOptions call_;
  const Deadline deadline_;
  pb::WatchRequest request_;  // its start revision is the first one not yet reported
  pb::WatchResponse created_;
  Status status_;
  Backoff backoff_;
  std::stop_source stop_;
  std::stop_callback<std::function<void()>> on_stop_;
  std::mutex mutex_;  // guards stream_ against request_progress()
  std::shared_ptr<Stream> stream_;
};

}  // namespace

Result<std::unique_ptr<WatchStream>> WatchStream::open(std::shared_ptr<Connection> connection,
                                                       const pb::WatchCreateRequest& request,
                                                       const CallOptions& call) {
  auto watch = std::make_unique<ResumingWatch>(std::move(connection), request, call);
  if (Status status = watch->start(); !status.ok()) return status;
  return std::unique_ptr<WatchStream>(std::move(watch));
}

}  // namespace quorate::client
