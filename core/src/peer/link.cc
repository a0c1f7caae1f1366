#include "peer/link.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/buggify.h"
#include "peer/methods.h"
#include "peer/sealed.h"
#include "quorate/plugin/bytes.h"

namespace quorate::peer {
namespace {

using plugin::Code;
using plugin::Ref;
using plugin::Status;

constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint64_t kFirstPause = 50 * kMillisecond;
constexpr uint64_t kLongestPause = 1000 * kMillisecond;
// A link that was open is dialled again at once, or, if that has happened within this time, after the first
// pause: chances are that the other side has just restarted, and if it is gone its followers learn it so.
constexpr uint64_t kHurryAgain = 1000 * kMillisecond;
// For the transport's handshake and the Hello, after the connection was made.
constexpr uint64_t kGreetingTime = 5000 * kMillisecond, kLongGreetingTime = 20'000 * kMillisecond;
// Between a frame and the question whether it has arrived; between that and the next, if it had not: it may
// have been on its way through the other side.
constexpr uint64_t kCheckAfter = 2000 * kMillisecond;
constexpr uint64_t kCheckAgain = 1000 * kMillisecond;
constexpr uint64_t kCheckTime = 8000 * kMillisecond;
// So long no byte of entries may leave, and a second more for so many that may still be on their way.
constexpr uint64_t kFlowPatience = 3000 * kMillisecond;
constexpr uint64_t kSlowestWay = 64 << 10;

}  // namespace

// Readers are counted and may outlive everything else; an attempt lets go of its own when it is over.
class Link::HelloReader final : public plugin::Counted<plugin::StreamReader> {
 public:
  explicit HelloReader(std::shared_ptr<Attempt> attempt) : attempt_(std::move(attempt)) {}
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer message) noexcept override;
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End& end) noexcept override;

 private:
  std::shared_ptr<Attempt> attempt_;
};

class Link::MessagesReader final : public plugin::Counted<plugin::StreamReader> {
 public:
  explicit MessagesReader(std::shared_ptr<Attempt> attempt) : attempt_(std::move(attempt)) {}
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer) noexcept override {}  // nothing comes down; more would need credit anyway
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End& end) noexcept override;

 private:
  std::shared_ptr<Attempt> attempt_;
};

// One connection, from the dialling to its end. Lives until the dialer lets go of it, whatever becomes of the
// link.
class Link::Attempt final : public plugin::DialEvents, public std::enable_shared_from_this<Attempt> {
 public:
  explicit Attempt(Link* link) : link_(link) {}

  void start(const std::string& url) {
    auto self = shared_from_this();
    const auto on_connected = [self](const Status& status, plugin::ClientSession* session) {
      self->connected(status, session);
    };
    const auto on_closed = [self](const Status& why) { self->closed(why); };
    Dialer& dialer = link_->dialer_;
    const uint64_t member = link_->member_.value;
    if (link_->failed_ && link_->hooks_.takes_offers && dialer.is_offered(member))
      return dialer.take(member, url, link_->lane_, this, on_connected, on_closed);
    dialer.dial(url, link_->lane_, this, on_connected, on_closed);
  }

  // The link wants no more of it.
  void abandon() {
    cancel_timer();
    link_ = nullptr;
    leave();
  }

  void on_ready() noexcept override {
    ready_ = true;
    greet();
  }
  // The other side is stopping, or will take no more calls here.
  void on_draining() noexcept override {
    fail(Status(Code::kRetryable, "the peer is closing the connection"));
  }

  void welcomed(const plugin::Buffer& message) {
    if (link_ == nullptr || welcomed_) return;
    plugin::Buffer bytes;
    if (!open_question(kHelloMethod, message, &bytes)) return damaged();
    Welcome welcome;
    if (!decode({bytes.chars(), bytes.size()}, &welcome)) {
      return fail(Status(Code::kInvalid, "the peer's handshake response is malformed"));
    }
    if (welcome.version < kOldestVersion || welcome.version > kNewestVersion) {
      return fail(Status(Code::kInvalid, "the peer chose a protocol version that was not offered"));
    }
    if (link_->hooks_.accept && !link_->hooks_.accept(welcome)) {
      return fail(
          Status(Code::kInvalid, "the peer runs on a data directory that does not belong to that member"));
    }
    welcomed_ = true;
    cancel_timer();
    if (link_->lane_ != plugin::Lane::kBulk) {
      auto reader = plugin::make<MessagesReader>(shared_from_this());
      if (Status s = open(kMessagesMethod, 0, reader.get(), &messages_); !s.ok()) return fail(s);
    }
    link_->opened(welcome);
  }

  void hello_ended(const plugin::End& end) {
    if (link_ == nullptr) return;
    if (end.cause != plugin::EndCause::kFinished || end.code == 0) {
      return stream_ended("the handshake stream ended", end);
    }
    const api::RpcError error{static_cast<api::GrpcCode>(end.code),
                              std::string(end.text.chars(), end.text.size)};
    link_->refused(error);  // which may be the end of the link, and so of this
    fail(Status(Code::kRetryable, error.text));
  }

  // unsupported: it ended as no member ends it, but a proxy may.
  void stream_ended(std::string text, const plugin::End& end) {
    if (end.text.size != 0) text += ": " + std::string(end.text.chars(), end.text.size);
    const bool is_foreign = end.cause == plugin::EndCause::kProtocolError ||
                            end.cause == plugin::EndCause::kCancelled ||
                            end.code == static_cast<uint32_t>(api::GrpcCode::kFailedPrecondition);
    fail(Status(is_foreign ? Code::kUnsupported : Code::kRetryable, text));
  }

  Status open(std::string_view method, uint64_t deadline_ns, plugin::StreamReader* reader,
              Ref<plugin::ClientWriter>* out) {
    if (!session_) return Status(Code::kRetryable, "there is no connection");
    plugin::CallInfo info;
    info.method = as_bytes(method);
    info.deadline_ns = deadline_ns;
    const plugin::Header sender{as_bytes(kSenderHeader), as_bytes(sender_)};
    if (!sender_.empty()) info.metadata = {&sender, 1};
    return session_->open_call(info, reader, out->out());
  }

  plugin::ClientWriter* messages() { return messages_.get(); }

  // An answer is not what was sent: nothing on this connection is to be trusted.
  void damaged() { fail(Status(Code::kCorruption, "received a corrupt response; closing the connection")); }
  // Messages were sent, and the other side still waits for the end of one.
  void stuck() {
    fail(Status(Code::kCorruption, "the peer did not receive all frames; closing the connection"));
  }
  void deaf() {
    fail(Status(Code::kCorruption, "the peer stopped responding to calls; closing the connection"));
  }
  void blocked() { fail(Status(Code::kRetryable, "the peer stopped reading; closing the connection")); }
  void leads_to_copy() {
    fail(Status(Code::kRetryable, "the connection leads to another process of the member"));
  }
  Link* link() const { return link_; }

 private:
  void connected(const Status& status, plugin::ClientSession* session) {
    if (!status.ok()) {
      over(status);
      return;
    }
    session_ = Ref<plugin::ClientSession>::share(session);
    if (link_ == nullptr) return leave();
    Executor& executor = *link_->runtime_.executor;
    const uint64_t timeout_ns = link_->has_slow_handshake_ ? kLongGreetingTime : kGreetingTime;
    timer_ = executor.at(executor.clock().monotonic_ns() + timeout_ns, [self = shared_from_this()] {
      self->timer_ = 0;
      // If nothing at all has arrived, a longer wait would only delay the recovery from a partition.
      if (self->link_ != nullptr) self->link_->has_slow_handshake_ = self->ready_;
      self->fail(Status(Code::kUnsupported, "the handshake timed out"));
    });
    greet();
  }

  void greet() {
    if (link_ == nullptr || !session_ || !ready_ || hello_) return;
    auto reader = plugin::make<HelloReader>(shared_from_this());
    if (Status s = open(kHelloMethod, 0, reader.get(), &hello_); !s.ok()) return fail(s);
    Hello hello = link_->hooks_.hello();
    hello.handshake = 1 + link_->random(UINT64_MAX);
    sender_ = sender_name(hello);
    const std::string bytes = encode(hello);
    const Sealed message = seal_question(kHelloMethod, plugin::Buffer::copy_of(as_bytes(bytes)));
    hello_->write({message.data(), message.size()});
  }

  void closed(const Status& why) {
    session_.reset();
    over(why);
  }

  void fail(const Status& why) {
    over(why);
    leave();
  }

  // Tells the link, once.
  void over(const Status& why) {
    cancel_timer();
    if (Link* link = std::exchange(link_, nullptr)) link->ended(why);
  }

  // Ends the calls; with the last of them a draining session closes its connection.
  void leave() {
    auto session = session_;
    for (Ref<plugin::ClientWriter>* writer : {&messages_, &hello_}) {
      if (auto w = std::exchange(*writer, {})) w->cancel();
    }
    if (session) session->drain();
  }

  void cancel_timer() {
    if (timer_ != 0 && link_ != nullptr) link_->runtime_.executor->cancel(timer_);
    timer_ = 0;
  }

  Link* link_;  // null: over
  std::string sender_;
  Ref<plugin::ClientSession> session_;
  Ref<plugin::ClientWriter> hello_;
  Ref<plugin::ClientWriter> messages_;
  TimerId timer_ = 0;
  bool ready_ = false;
  bool welcomed_ = false;
};

void Link::HelloReader::on_message(plugin::Buffer message) noexcept {
  if (attempt_) attempt_->welcomed(message);
}
void Link::HelloReader::on_end(const plugin::End& end) noexcept {
  if (auto attempt = std::exchange(attempt_, nullptr)) attempt->hello_ended(end);
}
void Link::MessagesReader::on_end(const plugin::End& end) noexcept {
  if (auto attempt = std::exchange(attempt_, nullptr))
    attempt->stream_ended("the stream of messages ended", end);
}

// A unary call; gives its answer when the call has ended, or its time is over.
class Link::CallReader final : public plugin::Counted<plugin::StreamReader> {
 public:
  CallReader(std::string_view method, std::weak_ptr<Attempt> attempt, Executor* executor,
             std::shared_ptr<telemetry::PeerMetrics> metrics, Reply done)
      : method_(method),
        attempt_(std::move(attempt)),
        executor_(executor),
        metrics_(std::move(metrics)),
        done_(std::move(done)) {}

  // Transports tell the other side of the deadline, and leave keeping it to us: a flipped bit may have made
  // the answer another call's.
  void keep_deadline(uint64_t deadline_ns, const Ref<plugin::ClientWriter>& writer) {
    if (deadline_ns == 0 || !done_) return;
    timer_ = executor_->at(deadline_ns, [self = Ref<CallReader>::share(this), writer] {
      self->timer_ = 0;
      self->finish({api::GrpcCode::kDeadlineExceeded, "the other member did not respond in time"}, {});
      writer->cancel();
    });
  }

  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer message) noexcept override { message_ = std::move(message); }
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End& end) noexcept override {
    if (!done_) return;
    if (buggify("peer: an answer is lost")) message_ = {};
    // What the method answers, errors too, is in the message. Any other end says nothing for sure.
    api::RpcError error{api::GrpcCode::kUnavailable, "the connection to the other member was lost"};
    plugin::Buffer answer;
    answered_ = !message_.empty();
    if (answered_ && !open_answer(method_, message_, &error, &answer)) {
      error.text = "the response of the other member is corrupt";
      if (auto attempt = attempt_.lock()) attempt->damaged();
    } else if (message_.empty() && end.text.size != 0) {
      error.text.assign(end.text.chars(), end.text.size);
    }
    finish(error, std::move(answer));
  }

 private:
  void finish(const api::RpcError& error, plugin::Buffer answer) {
    if (!done_) return;
    metrics_->received_bytes += message_.size();
    // Every member asks every other one each second, and is answered from memory.
    if (answered_ && method_ == kStateHashMethod) {
      const uint64_t took = executor_->clock().monotonic_ns() - began_ns_;
      metrics_->round_trip.observe(took);
      metrics_->recent_round_trips = {took, metrics_->recent_round_trips[0]};
      metrics_->round_trip_spread.observe(static_cast<double>(took));
    }
    if (timer_ != 0) executor_->cancel(std::exchange(timer_, 0));
    const auto attempt = answered_ ? nullptr : attempt_.lock();
    if (attempt && attempt->link() != nullptr) attempt->link()->on_unanswered();
    std::exchange(done_, nullptr)(error, std::move(answer));
  }

  const std::string method_;
  const std::weak_ptr<Attempt> attempt_;
  Executor* const executor_;
  const std::shared_ptr<telemetry::PeerMetrics> metrics_;
  const uint64_t began_ns_ = executor_->clock().monotonic_ns();
  Reply done_;
  plugin::Buffer message_;
  bool answered_ = false;
  TimerId timer_ = 0;
};

Link::Link(const Runtime& runtime, Dialer& dialer, MemberId member, plugin::Lane lane, Hooks hooks,
           std::shared_ptr<telemetry::PeerMetrics> metrics)
    : runtime_(runtime),
      dialer_(dialer),
      member_(member),
      lane_(lane),
      hooks_(std::move(hooks)),
      metrics_(std::move(metrics)) {}

Link::~Link() {
  runtime_.executor->cancel(timer_);
  runtime_.executor->cancel(check_timer_);
  if (attempt_) std::exchange(attempt_, nullptr)->abandon();
}

void Link::set_urls(std::vector<std::string> urls) {
  if (urls == urls_) return;
  urls_ = std::move(urls);
  said_.clear();
  next_url_ = 0;
  pause_ns_ = 0;
  if (open_ && !urls_.empty()) return;
  open_ = false;
  frame_ = FrameWriter();
  if (attempt_) std::exchange(attempt_, nullptr)->abandon();
  runtime_.executor->cancel(std::exchange(timer_, 0));
  if (!urls_.empty()) dial();
}

void Link::dial() {
  QUORATE_ASSERT(!attempt_, "one attempt at a time");
  QUORATE_ASSERT(!open_ && timer_ == 0 && !urls_.empty(), "a link dials from its waiting state");
  attempt_ = std::make_shared<Attempt>(this);
  auto attempt = attempt_;
  const size_t next = next_url_++ % (urls_.size() + said_.size());
  url_ = next < urls_.size() ? urls_[next] : said_[next - urls_.size()];
  attempt->start(url_);
}

void Link::hurry(const std::vector<std::string>& said) {
  if (open_ || urls_.empty()) return;
  const auto has = [](const std::vector<std::string>& urls, const std::string& url) {
    return std::find(urls.begin(), urls.end(), url) != urls.end();
  };
  said_.clear();
  std::copy_if(said.begin(), said.end(), std::back_inserter(said_),
               [&](const std::string& url) { return !has(urls_, url); });
  // Where it was there may be nobody now who would end the try.
  const bool has_moved = !said_.empty() && !has(said_, url_);
  if (has_moved) next_url_ = urls_.size();
  if (has_moved && attempt_) std::exchange(attempt_, nullptr)->abandon();
  if (attempt_) return;
  runtime_.executor->cancel(std::exchange(timer_, 0));
  dial();
}

void Link::expect_boot(uint64_t expected) {
  if (const auto attempt = attempt_; open_ && boot_ != expected) attempt->leads_to_copy();
}

void Link::retry() {
  QUORATE_ASSERT(!attempt_ && timer_ == 0, "a link either has an attempt or waits for the next one");
  const uint64_t pause = buggify("peer: a connection is made late") ? kLongestPause : pause_ns_;
  pause_ns_ = std::clamp(2 * pause_ns_, kFirstPause, kLongestPause);
  // Members that lost each other together do not come back together.
  const uint64_t at = runtime_.executor->clock().monotonic_ns() + pause + random(pause / 4 + kMillisecond);
  timer_ = runtime_.executor->at(at, [this] {
    timer_ = 0;
    dial();
  });
}

uint64_t Link::random(uint64_t bound) {
  uint64_t value = 0;
  runtime_.random->fill(&value, sizeof value);
  return value % bound;
}

void Link::opened(const Welcome& welcome) {
  QUORATE_ASSERT(attempt_ && !open_, "an attempt opens the link once");
  open_ = true;
  boot_ = welcome.boot;
  failed_ = has_slow_handshake_ = false;
  sent_ = lacking_ = unanswered_since_ns_ = 0;
  flow_ = {};
  checking_ = false;
  runtime_.executor->cancel(std::exchange(check_timer_, 0));
  if (hooks_.on_open) hooks_.on_open(welcome);
}

void Link::refused(const api::RpcError& error) {
  pause_ns_ = kLongestPause;
  if (hooks_.on_refused) hooks_.on_refused(error);
}

void Link::ended(const Status& why) {
  attempt_.reset();
  const bool was_open = std::exchange(open_, false);
  failed_ = !was_open;
  frame_ = FrameWriter();
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  if (was_open) {
    pause_ns_ = now >= hurry_after_ns_ ? 0 : std::min(pause_ns_, kFirstPause);
    if (pause_ns_ == 0) hurry_after_ns_ = now + kHurryAgain;
  }
  retry();
  if (hooks_.on_down) hooks_.on_down(why, was_open, why.code() == Code::kNotFound);
}

bool Link::send(const raft::Message& message) {
  if (!open_) return false;
  plugin::ClientWriter* writer = attempt_->messages();
  if (writer == nullptr || writer->queued_bytes() + frame_.size() > kMaxBacklog) return false;
  if (buggify("peer: a message is dropped", 10'000)) return false;
  if (buggify("peer: a message comes twice", 10'000)) send_later(message);
  if (buggify("peer: a message is overtaken", 10'000)) {
    send_later(message);
    return true;
  }
  if (frame_.full() || (!frame_.empty() && buggify("peer: a frame for one message"))) write_frame();
  frame_.add(message);
  return true;
}

// Raft bears it; a connection never does it, but one that was given up may still deliver beside the next.
void Link::send_later(const raft::Message& message) {
  const uint64_t at = runtime_.executor->clock().monotonic_ns() + random(kMillisecond << random(10));
  runtime_.executor->at(at, [attempt = std::weak_ptr<Attempt>(attempt_), message] {
    const auto same = attempt.lock();
    if (same && same->link() != nullptr && same->link()->send(message)) same->link()->flush();
  });
}

void Link::flush() {
  if (!open_ || frame_.empty()) return;
  if (buggify("peer: a connection breaks", 2'000)) return attempt_->on_draining();
  write_frame();
}

void Link::write_frame() {
  std::vector<plugin::Buffer> pieces = frame_.take();
  attempt_->messages()->write({pieces.data(), pieces.size()});
  ++sent_;
  for (const plugin::Buffer& piece : pieces) {
    flow_.written += piece.size();
    metrics_->sent_bytes += piece.size();
  }
  if (!checking_) check_later(kCheckAfter);
}

// ---- Whether it arrives
// ------------------------------------------------------------------------------------------------

void Link::check_later(uint64_t ns) {
  QUORATE_ASSERT(check_timer_ == 0, "a second timer would outlive the link");
  checking_ = true;
  check_timer_ = runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + ns, [this] {
    check_timer_ = 0;
    if (open_) check_arrival();
  });
}

void Link::on_unanswered() {
  if (open_ && !checking_) check_later(0);
}

void Link::check_arrival() {
  plugin::ClientWriter* messages = attempt_->messages();
  const uint64_t waiting = messages == nullptr ? 0 : messages->queued_bytes();
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  const uint64_t left = flow_.written - std::min(flow_.written, waiting);
  if (waiting == 0 || left > flow_.left || flow_.moved_ns == 0) flow_.moved_ns = now;
  flow_.left = std::max(flow_.left, left);
  if (waiting != 0) return check_flow(now);
  if (unanswered_since_ns_ == 0) unanswered_since_ns_ = now;
  ask(now + kCheckTime, [this, sent = sent_](const api::RpcError& error, plugin::Buffer reply) {
    on_arrival(error, reply, sent);
  });
}

// Frames wait for the network. How many have arrived says nothing then; that an answer comes at all does.
void Link::check_flow(uint64_t now) {
  // On the control lane calls that were not counted may be in the way.
  const uint64_t patience = lane_ == plugin::Lane::kAppend ? kFlowPatience : kCheckTime;
  const uint64_t on_the_way = (flow_.left - flow_.arrived) / kSlowestWay * 1000 * kMillisecond;
  if (now - flow_.moved_ns >= patience + on_the_way) return attempt_->blocked();
  check_later(kCheckAgain);
  ask(now + kCheckTime, [](const api::RpcError&, plugin::Buffer) {});
}

// `done` runs only while this connection is the link's.
void Link::ask(uint64_t deadline_ns, Reply done) {
  call(kReceivedMethod, {}, deadline_ns,
       [attempt = std::weak_ptr<Attempt>(attempt_), left = flow_.left, done = std::move(done)](
           const api::RpcError& error, plugin::Buffer reply) mutable {
         const auto same = attempt.lock();
         if (!same || same->link() == nullptr) return;
         Flow& flow = same->link()->flow_;
         if (error.ok()) flow.arrived = std::max(flow.arrived, left);
         done(error, std::move(reply));
       });
}

void Link::on_arrival(const api::RpcError& error, const plugin::Buffer& reply, uint64_t sent) {
  uint64_t arrived = 0;
  if (!error.ok() || !decode_received(reply, &arrived)) {
    // Behind entries a question may wait for long, and their lane needs no calls.
    const bool late = runtime_.executor->clock().monotonic_ns() - unanswered_since_ns_ >= kCheckTime;
    return late && lane_ != plugin::Lane::kAppend ? attempt_->deaf() : check_later(kCheckAgain);
  }
  unanswered_since_ns_ = 0;
  if (lacking_ != 0 && arrived < lacking_) return attempt_->stuck();
  lacking_ = arrived < sent ? sent : 0;
  checking_ = false;
  if (lacking_ != 0 || sent_ != sent) check_later(lacking_ != 0 ? kCheckAgain : kCheckAfter);
}

void Link::call(std::string_view method, plugin::Buffer request, uint64_t deadline_ns, Reply done) {
  auto reader = plugin::make<CallReader>(method, attempt_, runtime_.executor, metrics_, std::move(done));
  Ref<plugin::ClientWriter> writer;
  Status status = open_ && !buggify("peer: a call is lost")
                      ? attempt_->open(method, deadline_ns, reader.get(), &writer)
                      : Status(Code::kRetryable, "there is no connection");
  if (!status.ok()) {
    ++metrics_->send_failures;
    // As if the call had been made and lost at once; not inside this call.
    return runtime_.executor->post([reader] {
      plugin::End end;
      end.cause = plugin::EndCause::kConnectionLost;
      reader->on_end(end);
    });
  }
  metrics_->sent_bytes += request.size();
  const Sealed message = seal_question(method, std::move(request));
  writer->write({message.data(), message.size()});
  writer->half_close();
  reader->keep_deadline(deadline_ns, writer);
}

}  // namespace quorate::peer
