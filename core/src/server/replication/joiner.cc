#include "server/replication/joiner.h"

#include <algorithm>
#include <utility>

#include "api/method.h"
#include "base/strings.h"
#include "telemetry/log.h"
#include "wire/codec.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Ref;
using plugin::Status;

constexpr uint64_t kSecond = 1'000'000'000;
constexpr uint64_t kOneAnswer = 3 * kSecond;
constexpr uint64_t kOneTry = kOneAnswer + 2 * kSecond;  // with the connection
constexpr uint64_t kLongTry = 20 * kSecond;             // after a timeout
constexpr uint64_t kPause = kSecond / 5;
constexpr uint64_t kForMajority = 5 * kSecond;  // then it is taken to be lost
// Between two lines about one address: another error, the same error.
constexpr uint64_t kSayNext = kSecond, kSayAgain = 10 * kSecond;

std::vector<std::string> all_of(const std::vector<std::vector<std::string>>& members) {
  std::vector<std::string> all;
  for (const auto& urls : members) all.insert(all.end(), urls.begin(), urls.end());
  return all;
}

// Not a name, which may stand for any address.
bool is_address(std::string_view url) {
  const size_t at = url.find("://");
  const std::string_view host = at == url.npos ? url : url.substr(at + 3);
  return host.starts_with('[') ||
         host.substr(0, host.find(':')).find_first_not_of("0123456789.") == host.npos;
}
bool are_addresses(const std::vector<std::string>& urls) {
  return std::all_of(urls.begin(), urls.end(), is_address);
}

std::string_view port_of(std::string_view url) { return url.substr(url.rfind(':') + 1); }

}  // namespace

// One question on a connection of its own. Lives until the dialer lets go of it.
class Joiner::Attempt final : public plugin::DialEvents, public std::enable_shared_from_this<Attempt> {
 public:
  explicit Attempt(Joiner* joiner) : joiner_(joiner) {}

  void start(const std::string& url) {
    auto self = shared_from_this();
    joiner_->dialer_.dial(
        url, plugin::Lane::kControl, this,
        [self](const Status& status, plugin::ClientSession* session) { self->connected(status, session); },
        [self](const Status& why) {
          self->session_.reset();
          self->over(why);
        });
  }
  void on_ready() noexcept override {
    ready_ = true;
    ask();
  }
  void on_draining() noexcept override { over(Status(Code::kRetryable, "the other side is closing")); }
  void abandon() {
    joiner_ = nullptr;
    leave();
  }

 private:
  class Reader final : public plugin::Counted<plugin::StreamReader> {
   public:
    explicit Reader(std::shared_ptr<Attempt> attempt) : attempt_(std::move(attempt)) {}
    void on_headers(plugin::View<plugin::Header>) noexcept override {}
    void on_message(plugin::Buffer message) noexcept override { message_ = std::move(message); }
    void on_half_close() noexcept override {}
    void on_writable() noexcept override {}
    void on_end(const plugin::End& end) noexcept override {
      auto attempt = std::exchange(attempt_, nullptr);
      if (!attempt) return;
      if (end.cause == plugin::EndCause::kFinished && end.code == 0) return attempt->answered(message_);
      attempt->over(Status(Code::kRetryable, end.text.size != 0 ? std::string(end.text.chars(), end.text.size)
                                                                : std::string("the connection was lost")));
    }

   private:
    std::shared_ptr<Attempt> attempt_;
    plugin::Buffer message_;
  };

  void connected(const Status& status, plugin::ClientSession* session) {
    if (!status.ok()) return over(status);
    session_ = Ref<plugin::ClientSession>::share(session);
    if (joiner_ == nullptr) return leave();
    ask();
  }

  void ask() {
    if (joiner_ == nullptr || !session_ || !ready_ || writer_) return;
    const std::string_view path = api::method(api::MethodId::kClusterMemberList).path;
    plugin::CallInfo info;
    info.method = {path.data(), path.size()};
    info.deadline_ns = joiner_->runtime_.executor->clock().monotonic_ns() + kOneAnswer;
    auto reader = plugin::make<Reader>(shared_from_this());
    if (Status s = session_->open_call(info, reader.get(), writer_.out()); !s.ok()) return over(s);
    const std::string request =
        wire::encode_to_string(api::MemberListRequest{.linearizable = joiner_->asks_majority_});
    const plugin::Buffer message = plugin::Buffer::copy_of({request.data(), request.size()});
    writer_->write({&message, 1});
    writer_->half_close();
  }

  void answered(const plugin::Buffer& reply) {
    Joiner* joiner = std::exchange(joiner_, nullptr);
    leave();
    if (joiner != nullptr) joiner->answered(reply);
  }
  void over(const Status& why) {
    Joiner* joiner = std::exchange(joiner_, nullptr);
    leave();
    if (joiner != nullptr) joiner->failed(why);
  }
  void leave() {
    auto session = session_;
    if (auto writer = std::exchange(writer_, {})) writer->cancel();
    if (session) session->drain();
  }

  Joiner* joiner_;  // null: over
  Ref<plugin::ClientSession> session_;
  Ref<plugin::ClientWriter> writer_;
  bool ready_ = false;
};

Joiner::Joiner(const Runtime& runtime, Dialer& dialer, std::vector<std::vector<std::string>> others,
               std::vector<std::string> own, Done done)
    : runtime_(runtime),
      dialer_(dialer),
      told_(std::move(others)),
      others_(all_of(told_)),
      own_(std::move(own)),
      done_(std::move(done)),
      deadline_ns_(runtime.executor->clock().monotonic_ns() + kPatience),
      majority_until_ns_(others_.size() > 1 ? deadline_ns_ - kPatience + kForMajority : 0),
      asks_majority_(majority_until_ns_ != 0) {
  std::sort(own_.begin(), own_.end());
  for (auto& urls : told_) std::sort(urls.begin(), urls.end());
  if (!others_.empty())
    log_info(runtime_.log, "requesting the member list from the cluster",
             {{"peer-urls", join(others_, ",")}});
  after(0, [this] { ask(); });
}

Joiner::~Joiner() {
  runtime_.executor->cancel(timer_);
  if (attempt_) attempt_->abandon();
}

void Joiner::ask() {
  if (others_.empty())
    return finish(Status(Code::kInvalid, "--initial-cluster names no other member to ask"), {});
  // Transports leave keeping a deadline to us.
  const std::string& url = others_[next_++ % others_.size()];
  after(slow_urls_.contains(url) ? kLongTry : kOneTry, [this, url] {
    slow_urls_.insert(url);
    attempt_->abandon();
    failed(Status(Code::kRetryable, "no answer in time"));
  });
  attempt_ = std::make_shared<Attempt>(this);
  auto attempt = attempt_;
  attempt->start(url);
}

void Joiner::ask_again() {
  attempt_.reset();
  --next_;
  after(0, [this] { ask(); });
}

void Joiner::after(uint64_t ns, Task task) {
  runtime_.executor->cancel(timer_);
  timer_ = runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + ns, std::move(task));
}

// A method of the clients has no checksum, and an id with a flipped bit would be this member's for good.
bool Joiner::was_said_before(api::MemberListResponse response) {
  api::ResponseHeader header{.cluster_id = response.header->cluster_id};
  response.header = &header;
  const std::string said = wire::encode_to_string(response);
  return std::exchange(said_, said) == said;
}

void Joiner::answered(const plugin::Buffer& reply) {
  wire::Arena arena;
  api::MemberListResponse response;
  if (wire::decode(&response, {reply.chars(), reply.size()}, arena) != wire::DecodeError::kNone ||
      response.header == nullptr || response.header->cluster_id == 0)
    return failed(Status(Code::kInvalid, "the list of members is malformed"));
  const bool is_first = said_.empty();
  if (!was_said_before(response))
    return is_first ? ask_again() : failed(Status(Code::kRetryable, "the list of members has changed"));
  Membership membership;
  membership.cluster_id = response.header->cluster_id;
  for (const api::Member& member : response.members) {
    MemberInfo info{.id = member.ID, .name = std::string(member.name), .is_learner = member.isLearner};
    info.peer_urls.assign(member.peerURLs.begin(), member.peerURLs.end());
    info.client_urls.assign(member.clientURLs.begin(), member.clientURLs.end());
    std::sort(info.peer_urls.begin(), info.peer_urls.end());
    if (info.peer_urls == own_) membership.self = info.id;
    membership.set(std::move(info));
  }
  if (membership.self == 0) membership.self = by_another_name(own_, membership);
  objection_ = membership.self != 0
                   ? objection(told_, membership)
                   : "the cluster has no member with the peer URLs " + join(own_, ",") +
                         " (--initial-advertise-peer-urls): add it first, with etcdctl member add";
  if (objection_.empty()) return finish({}, std::move(membership));
  if (!std::exchange(asks_majority_, true)) {
    said_.clear();
    return ask_again();
  }
  finish(Status(Code::kInvalid, objection_), {});
}

uint64_t Joiner::by_another_name(const std::vector<std::string>& own, const Membership& members) {
  uint64_t found = 0;
  for (const auto& [id, info] : members.members()) {
    const bool same =
        std::equal(own.begin(), own.end(), info.peer_urls.begin(), info.peer_urls.end(),
                   [](const std::string& a, const std::string& b) {
                     return a == b || (port_of(a) == port_of(b) && is_address(a) != is_address(b));
                   });
    if (!info.name.empty() || !same) continue;
    if (found != 0) return 0;
    found = id;
  }
  return found;
}

std::string Joiner::objection(const std::vector<std::vector<std::string>>& others,
                              const Membership& members) {
  const std::string wrong =
      "error validating peerURLs: --initial-cluster does not name the cluster's members: ";
  if (members.members().size() != others.size() + 1) {
    return wrong + "it has " + std::to_string(members.members().size()) + ", and " +
           std::to_string(others.size() + 1) + " are named";
  }
  if (!std::all_of(others.begin(), others.end(), are_addresses)) return "";
  for (const auto& [id, info] : members.members()) {
    const bool known =
        id == members.self || std::find(others.begin(), others.end(), info.peer_urls) != others.end();
    if (!known && are_addresses(info.peer_urls))
      return wrong + "it lacks the member at " + join(info.peer_urls, ",");
  }
  return "";
}

void Joiner::failed(const Status& why) {
  attempt_.reset();
  said_.clear();  // the next one may know another list
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  asks_majority_ = now < majority_until_ns_;
  complain(why, now);
  if (now >= deadline_ns_ && !objection_.empty()) return finish(Status(Code::kInvalid, objection_), {});
  // In a large cluster, the short attempts alone can use up the time.
  if (now >= deadline_ns_ && next_ > others_.size()) {
    return finish(Status(Code::kRetryable,
                         "cannot fetch the cluster's members from the peer URLs of --initial-cluster: " +
                             std::string(why.text())),
                  {});
  }
  after(kPause, [this] { ask(); });
}

void Joiner::complain(const Status& why, uint64_t now_ns) {
  const std::string& url = others_[(next_ - 1) % others_.size()];
  Complaint& last = complaints_[url];
  const bool is_new = last.text != why.text();
  if (last.at_ns != 0 && now_ns < last.at_ns + (is_new ? kSayNext : kSayAgain)) return;
  last = {why.text(), now_ns};
  log_warn(runtime_.log, "cannot get the member list from a member; retrying",
           {{"peer-url", url}, {"error", why.text()}});
}

void Joiner::finish(const Status& status, Membership membership) {
  attempt_.reset();
  runtime_.executor->cancel(std::exchange(timer_, 0));
  // Which may destroy this.
  std::exchange(done_, nullptr)(status, std::move(membership));
}

}  // namespace quorate::server
