#include "peer/peers.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "telemetry/etcd_phrase.h"
#include "telemetry/log.h"

namespace quorate::peer {

using plugin::Lane;
using plugin::Status;

namespace {
constexpr uint64_t kBulkIdle = 30'000'000'000;
constexpr size_t kMostBulkCalls = 64;  // waiting for the lane
constexpr size_t kMostStrangers = 8;
// Within this time members that are up have dialled each other.
constexpr uint64_t kCallsWithin = 2'000'000'000;
// A removed member may have asked for that itself, and waits for the answer on a connection of its own.
constexpr uint64_t kFarewell = 500'000'000;

constexpr std::string_view kPeerField = "remote-peer-id";

// etcd's wording. Container entry points search the log for these texts, to learn whether a member that
// restarts still belongs to its cluster.
constexpr char kConnectedText[] = "established TCP streaming connection with remote peer";
constexpr char kOtherMemberText[] = "ignored streaming request; ID mismatch";
constexpr std::string_view kOtherClusterText = "cluster ID mismatch";
constexpr char kIgnoredText[] = "request sent was ignored due to cluster ID mismatch";

// etcd logs these as two lines.
constexpr char kLostPhrases[] =
    "lost TCP streaming connection with remote peer; peer became inactive (message send to peer failed)";

constexpr char kProxyAdvice[] =
    "if a proxy is between the members, make it forward plain TCP, or gRPC over HTTP/2 to this one member, "
    "with all headers and without buffering, an idle timeout or a limit on a stream's size";

// What an operator can do about a refused Hello. Neither side can tell which of the causes it is.
LogField advice_for(std::string_view refusal) {
  constexpr std::string_view kOtherCluster =
      "the two members were initialized for different clusters, and both log this. Delete nothing: first "
      "compare their keys, to find the one that was started wrongly. It lacked --initial-cluster-state "
      "existing after `member add`, had another --initial-cluster or --initial-cluster-token at its first "
      "start, or ran alone before. Only on that member, move the data directory aside, correct the flags and "
      "start again. After a restore, restore all members from the same file";
  const bool other_cluster = refusal.find(kOtherClusterText) != std::string_view::npos;
  return LogField::if_present("action", other_cluster ? kOtherCluster : std::string_view());
}

void lose(const Runtime& runtime, Reply done, const char* why) {
  auto shared = std::make_shared<Reply>(std::move(done));
  runtime.executor->post([shared, why] { (*shared)({api::GrpcCode::kUnavailable, why}, plugin::Buffer()); });
}
}  // namespace

struct Peers::BulkCall {
  std::string method;
  plugin::Buffer request;
  uint64_t deadline_ns = 0;
  Reply done;
};

struct Peers::Peer {
  const std::shared_ptr<telemetry::PeerMetrics> metrics = std::make_shared<telemetry::PeerMetrics>();
  std::vector<std::string> urls;
  std::unique_ptr<Link> control;
  std::unique_ptr<Link> append;
  std::unique_ptr<Link> bulk;  // has URLs while it is of use
  std::vector<BulkCall> for_bulk;
  uint32_t bulk_calls = 0;  // under way
  uint64_t bulk_used_ns = 0;
  bool bulk_watched = false;  // somebody looks whether it is idle
  uint64_t connected_since_ns = 0;
  uint64_t next_clock_warning_ns = 0;
  bool confirms_us = false;    // a Welcome has said so, and the control lane has not broken since
  bool was_reached = false;    // since it has these URLs
  bool is_down = false;        // nobody listens there
  bool expects_calls = false;  // somebody looks whether it calls
  bool needs_offers = false;   // it does not by itself
  bool is_offered = false;     // a connection for that
  std::string last_complaint;  // logged once until it changes
};

Peers::Peers(const Runtime& runtime, Dialer& dialer, Self self, Hooks hooks)
    : runtime_(runtime),
      dialer_(dialer),
      self_(std::move(self)),
      hooks_(std::move(hooks)),
      acceptor_(
          {.on_hello = [this](const Hello& hello, Welcome* welcome) { return judge_hello(hello, welcome); },
           .on_message = [this](MemberId from, raft::Message m) { hooks_.on_message(from, std::move(m)); },
           .on_request =
               [this](Request request, Answer answer) {
                 return hooks_.on_request(std::move(request), std::move(answer));
               },
           .on_left = [this](MemberId from) { expect_calls(from); },
           .on_damage =
               [this](MemberId from, const char* what) {
                 log_error(runtime_.log, "received a damaged frame from a member; closing the connection",
                           {{kPeerField, from}, {"detail", what}});
                 if (auto* metrics = counters(from)) ++metrics->receive_failures;
               },
           .on_traffic =
               [this](MemberId member, uint64_t received, uint64_t sent) {
                 const auto at = peers_.find(member);
                 if (at == peers_.end()) return;
                 Peer& peer = *at->second;
                 peer.metrics->received_bytes += received;
                 peer.metrics->sent_bytes += sent;
               }}) {
  runtime_.random->fill(&boot_, sizeof boot_);
}

Peers::~Peers() { *alive_ = false; }

void Peers::set(MemberId member, const std::vector<std::string>& urls) {
  strangers_.erase(member);
  reach(member, urls);
}

// A leader may be new to who was away when it joined. That it is a member it has to say itself, and for that
// it needs answers.
void Peers::meet(const Hello& hello) {
  if (auto at = peers_.find(hello.from); at != peers_.end()) {
    // It has come back, perhaps to lead at once: without our answers it could do nothing.
    at->second->control->hurry(hello.urls);
    at->second->append->hurry(hello.urls);
    return;
  }
  if (hello.urls.empty() || strangers_.size() == kMostStrangers) return;
  strangers_.insert(hello.from);
  reach(hello.from, hello.urls);
}

void Peers::reach(MemberId member, const std::vector<std::string>& urls) {
  if (member == self_.member || stopped_) return;
  auto& peer = peers_[member];
  if (!peer) {
    peer = std::make_unique<Peer>();
    peer->control = link_to(member, Lane::kControl);
    peer->append = link_to(member, Lane::kAppend);
    peer->bulk = link_to(member, Lane::kBulk);
  }
  if (std::exchange(peer->urls, urls) != urls) {
    close_bulk(*peer);
    peer->was_reached = peer->control->is_open();
  }
  peer->control->set_urls(urls);
  peer->append->set_urls(urls);
}

void Peers::remove(MemberId member, Promised shared) {
  if (removed_.insert({member, shared}).second) {
    runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + kFarewell,
                          [this, alive = alive_, member] {
                            if (*alive) acceptor_.disconnect(member);
                          });
  }
  forget(member);
}

void Peers::forget(MemberId member) {
  strangers_.erase(member);
  if (auto at = peers_.find(member); at != peers_.end()) {
    // A hook of one of its links may have brought us here.
    at->second->control->set_urls({});
    at->second->append->set_urls({});
    close_bulk(*at->second);
    forgotten_.push_back(std::move(at->second));
    peers_.erase(at);
    runtime_.executor->defer([this] { forgotten_.clear(); });
  }
}

Hello Peers::hello_to(MemberId member, Lane lane) const {
  const Promised own = hooks_.own_promises();
  return {.cluster = self_.cluster,
          .from = self_.member,
          .to = member,
          .lane = lane,
          .node_id = self_.node_id,
          .version = self_.software,
          .term = own.term,
          .last_index = own.last_index,
          .boot = boot_,
          .urls = hooks_.own_urls ? hooks_.own_urls() : std::vector<std::string>(),
          .priority = self_.priority,
          .is_copy = is_copy_};
}

std::unique_ptr<Link> Peers::link_to(MemberId member, Lane lane) {
  Link::Hooks hooks;
  hooks.hello = [this, member, lane] { return hello_to(member, lane); };
  hooks.on_open = [this, member, lane](const Welcome& welcome) {
    auto at = peers_.find(member);
    if (at == peers_.end()) return;
    at->second->last_complaint.clear();
    at->second->was_reached = true;
    at->second->is_down = false;
    at->second->confirms_us |= welcome.confirms_caller;
    if (welcome.confirms_caller) set_copy(false);
    if (lane == Lane::kBulk) {
      for (BulkCall& call : std::exchange(at->second->for_bulk, {}))
        start_bulk(member, *at->second, std::move(call));
    }
    if (lane != Lane::kControl) return;
    at->second->connected_since_ns = runtime_.executor->clock().monotonic_ns();
    // In version 5, `software` is etcd's version.
    const std::string_view release = welcome.version > 5 ? welcome.software : std::string_view();
    log_info(runtime_.log, kConnectedText, {{kPeerField, member}, LogField::if_present("release", release)});
    if (hooks_.on_welcome) hooks_.on_welcome(member, welcome);
    expect_calls(member);
  };
  hooks.on_down = [this, member, lane](const Status& why, bool was_open, bool is_refused) {
    link_down(member, lane, why, was_open, is_refused);
  };
  hooks.on_refused = [this, member](const api::RpcError& error) { refused(member, error); };
  hooks.accept = [this, member](const Welcome& welcome) {
    return knows(member, welcome.node_id) && twins_.may_call(member, welcome.boot);
  };
  return std::make_unique<Link>(runtime_, dialer_, member, lane, std::move(hooks),
                                peers_.at(member)->metrics);
}

// A member that this one reaches, and that does not call, cannot dial this one: its URL is wrong, or a
// gateway stands between them. It is offered connections on which it can call all the same, one more whenever
// one is taken.
void Peers::expect_calls(MemberId member) {
  auto at = peers_.find(member);
  if (at == peers_.end() || std::exchange(at->second->expects_calls, true)) return;
  runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + kCallsWithin,
                        [this, alive = alive_, member] {
                          if (*alive) offer_calls(member);
                        });
}

void Peers::offer_calls(MemberId member) {
  auto at = peers_.find(member);
  if (at == peers_.end()) return;
  Peer& peer = *at->second;
  peer.expects_calls = false;
  if (!peer.control->is_open() || peer.is_offered)
    return;  // when it opens, or that is over, it is looked again
  if (!peer.needs_offers && acceptor_.knows_another(member, 0)) return;
  if (!std::exchange(peer.needs_offers, true))
    log_warn(runtime_.log, "a member does not connect to this one; offering it reverse connections",
             {{kPeerField, member}, {"action", "check that it can reach this member's peer URLs"}});
  peer.is_offered = true;
  dialer_.offer(peer.control->url(), self_.member.value,
                [this, alive = alive_, member](const Status& status) {
                  auto to = *alive ? peers_.find(member) : peers_.end();
                  if (!*alive || to == peers_.end()) return;
                  to->second->is_offered = false;
                  if (!status.ok()) return expect_calls(member);
                  runtime_.executor->post([this, alive, member] {
                    if (*alive) offer_calls(member);
                  });
                });
}

void Peers::link_down(MemberId member, Lane lane, const Status& why, bool was_open, bool is_refused) {
  auto at = peers_.find(member);
  if (at == peers_.end()) return;
  Peer& peer = *at->second;
  if (lane == Lane::kControl) peer.connected_since_ns = 0;
  if (lane == Lane::kControl && was_open) ++peer.metrics->disconnects;
  if (lane == Lane::kControl && was_open) peer.confirms_us = false;
  peer.is_down = is_refused;
  if (std::exchange(peer.last_complaint, why.text()) != why.text()) {
    const bool may_be_proxy =
        why.code() == plugin::Code::kUnsupported || why.code() == plugin::Code::kInvalid;
    log_warn(runtime_.log, was_open ? "lost the connection to a member" : "no connection to a member",
             {{kPeerField, member},
              {"detail", why.text()},
              LogField::if_present("action", may_be_proxy ? kProxyAdvice : ""),
              telemetry::etcd_phrase(was_open ? kLostPhrases : "")});
  }
  // Whoever needs it again has it dialled again; no message of Raft's was lost.
  if (lane == Lane::kBulk) return close_bulk(peer);
  if (was_open && hooks_.on_unreachable) hooks_.on_unreachable(member);
  // Where nobody was ever reached, nobody has gone.
  if (is_refused && peer.was_reached && hooks_.on_gone) hooks_.on_gone(member);
  const bool calls = acceptor_.knows_another(member, 0);
  if (!calls && strangers_.contains(member)) forget(member);
}

void Peers::refused(MemberId member, const api::RpcError& error) {
  auto at = peers_.find(member);
  if (at == peers_.end()) return;
  if (std::exchange(at->second->last_complaint, error.text) != error.text) {
    if (error.text == kJoiningText)
      return log_info(runtime_.log, "a new member is still joining; retrying", {{kPeerField, member}});
    // Only the refused side logs this field, as in etcd: an entry point that finds it discards the data.
    const std::string_view mismatch = error.text.starts_with(kOtherClusterText) ? kOtherClusterText : "";
    log_error(runtime_.log, "a member refuses this one",
              {{kPeerField, member},
               LogField::if_present("error", mismatch),
               {"detail", error.text},
               advice_for(error.text),
               telemetry::etcd_phrase(mismatch.empty() ? "" : kIgnoredText)});
    // Hydra compares `level` and `msg` with etcd's.
    if (!mismatch.empty()) log_error(runtime_.log, kIgnoredText, {{kPeerField, member}});
  }
  // A member that cannot dial this one must not overrule one that can.
  if (error.text == kCopyText &&
      std::ranges::none_of(peers_, [](const auto& p) { return p.second->confirms_us; }))
    set_copy(true);
  if ((error.text == kRunsTwiceText || error.text == kCopyText) && hooks_.on_doubted)
    hooks_.on_doubted(member);
  if (error.grpc_code != api::GrpcCode::kPermissionDenied) return;
  const bool left_behind = error.text == kLeftBehindText;
  if (left_behind || error.text == kRemovedText) {
    conflicts_.on_refusal(member, boot_, runtime_.executor->clock().monotonic_ns());
    if (hooks_.on_removed) hooks_.on_removed(member, left_behind);
  }
  if (error.text == kOtherDirectoryText && hooks_.on_other_directory) hooks_.on_other_directory(member);
}

bool Peers::knows(MemberId member, const std::string& node_id) const {
  if (!hooks_.known_node) return true;
  const std::string known = hooks_.known_node(member);
  return known.empty() || known == node_id;
}

std::optional<api::RpcError> Peers::judge_hello(const Hello& hello, Welcome* welcome) {
  const auto gone = removed_.find(hello.from);
  auto error = judge(hello, self_.cluster, self_.member, gone == removed_.end() ? nullptr : &gone->second,
                     &welcome->version);
  if (error && (error->text == kRemovedText || error->text == kLeftBehindText))
    conflicts_.on_refusal(hello.from, hello.boot, runtime_.executor->clock().monotonic_ns());
  if (!error && !knows(hello.from, hello.node_id))
    error = api::RpcError{api::GrpcCode::kPermissionDenied, std::string(kOtherDirectoryText)};
  if (!error) error = judge_twin(hello, welcome);
  if (error) {
    // Whoever is refused comes again, and says the same.
    if (std::exchange(last_refusal_, error->text) != error->text) {
      const bool is_for_another = hello.cluster == self_.cluster && hello.to != self_.member &&
                                  peers_.contains(hello.from) && !strangers_.contains(hello.from);
      log_warn(runtime_.log, is_for_another ? kOtherMemberText : "refused a peer connection",
               {{kPeerField, hello.from},
                {"remote", hello.address},
                {"detail", error->text},
                advice_for(error->text)});
    }
    return error;
  }
  welcome->node_id = self_.node_id;
  welcome->boot = boot_;
  welcome->software = self_.software;
  const Promised known = hooks_.remembered(hello.from);
  welcome->known_term = known.term;
  welcome->known_index = known.last_index;
  welcome->term = hooks_.own_promises().term;
  welcome->had_leader = hooks_.had_leader && hooks_.had_leader();
  if (hooks_.tell_log) hooks_.tell_log(hello.from, welcome);
  if (hooks_.on_greeted) hooks_.on_greeted(hello.from, hello);
  meet(hello);
  return std::nullopt;
}

std::optional<api::RpcError> Peers::judge_twin(const Hello& hello, Welcome* welcome) {
  using Verdict = TwinGuard::Verdict;
  if (stopped_) return std::nullopt;
  const auto at = peers_.find(hello.from);
  Peer* const peer = at == peers_.end() ? nullptr : at->second.get();
  const bool has_rival = acceptor_.knows_another(hello.from, hello.boot);
  const Verdict verdict = twins_.judge(hello, peer != nullptr ? peer->urls : hello.urls, has_rival);
  if (verdict == Verdict::kNoTwin) return std::nullopt;
  if (verdict != Verdict::kAtPeerUrl)
    return api::RpcError{api::GrpcCode::kFailedPrecondition,
                         std::string(verdict == Verdict::kCopy ? kCopyText : kRunsTwiceText)};
  welcome->confirms_caller = true;
  if (has_rival) acceptor_.disconnect(hello.from);
  if (peer != nullptr) {
    for (Link* link : {peer->control.get(), peer->append.get(), peer->bulk.get()})
      link->expect_boot(hello.boot);
  }
  return std::nullopt;
}

void Peers::set_copy(bool is_copy) {
  if (std::exchange(is_copy_, is_copy) != is_copy && hooks_.on_copy) hooks_.on_copy(is_copy);
}

void Peers::on_clock_offset(MemberId member, int64_t offset_ms) {
  constexpr int64_t kToleratedMs = 2000;
  constexpr uint64_t kRepeatNs = 600'000'000'000;
  const auto at = peers_.find(member);
  if (at == peers_.end()) return;
  Peer& peer = *at->second;
  peer.metrics->clock_offset_ms = offset_ms;
  const uint64_t now = runtime_.executor->clock().monotonic_ns();
  if (std::abs(offset_ms) < kToleratedMs || now < peer.next_clock_warning_ns) return;
  peer.next_clock_warning_ns = now + kRepeatNs;
  log_warn(runtime_.log,
           "the clock of a member differs from this one's, so tokens and certificates may be refused",
           {{kPeerField, member},
            {offset_ms > 0 ? "ahead-ms" : "behind-ms", std::abs(offset_ms)},
            {"action", "synchronize the clocks, for example with NTP"},
            telemetry::etcd_phrase("prober found high clock drift")});
}

void Peers::send(raft::Envelope envelope) {
  auto at = peers_.find(envelope.to);
  if (at == peers_.end()) return;
  const bool appends = std::holds_alternative<raft::AppendEntries>(envelope.message);
  Link& link = appends ? *at->second->append : *at->second->control;
  if (link.send(envelope.message)) return;
  ++at->second->metrics->send_failures;
  // Raft probes again by itself after a heartbeat's answer; what the append lane lost it should know at once.
  if (appends && hooks_.on_unreachable) hooks_.on_unreachable(envelope.to);
}

void Peers::flush() {
  for (auto& [member, peer] : peers_) {
    peer->control->flush();
    peer->append->flush();
  }
}

void Peers::call_on(Lane lane, MemberId to, std::string_view method, plugin::Buffer request,
                    uint64_t deadline_ns, Reply done) {
  if (auto at = peers_.find(to); at != peers_.end()) {
    Link& link = lane == Lane::kAppend ? *at->second->append : *at->second->control;
    return link.call(method, std::move(request), deadline_ns, std::move(done));
  }
  lose(runtime_, std::move(done), "there is no such member");
}

void Peers::call_bulk(MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                      Reply done) {
  auto at = peers_.find(to);
  if (at == peers_.end()) return lose(runtime_, std::move(done), "there is no such member");
  Peer& peer = *at->second;
  BulkCall call{std::string(method), std::move(request), deadline_ns, std::move(done)};
  if (peer.bulk->is_open()) return start_bulk(to, peer, std::move(call));
  if (peer.for_bulk.size() >= kMostBulkCalls)
    return lose(runtime_, std::move(call.done), "too many calls are waiting for the connection");
  peer.for_bulk.push_back(std::move(call));
  peer.bulk->set_urls(peer.urls);
}

void Peers::start_bulk(MemberId member, Peer& peer, BulkCall call) {
  ++peer.bulk_calls;
  auto done = [this, alive = alive_, member, done = std::move(call.done)](const api::RpcError& error,
                                                                          plugin::Buffer reply) mutable {
    auto at = *alive ? peers_.find(member) : peers_.end();
    if (*alive && at != peers_.end() && at->second->bulk_calls != 0 && --at->second->bulk_calls == 0) {
      at->second->bulk_used_ns = runtime_.executor->clock().monotonic_ns();
      watch_bulk(member, *at->second);
    }
    done(error, std::move(reply));
  };
  peer.bulk->call(call.method, std::move(call.request), call.deadline_ns, std::move(done));
}

// One timer, however many calls there were: a snapshot is thousands.
void Peers::watch_bulk(MemberId member, Peer& peer) {
  if (std::exchange(peer.bulk_watched, true)) return;
  runtime_.executor->at(peer.bulk_used_ns + kBulkIdle, [this, alive = alive_, member] {
    if (*alive) bulk_idle(member);
  });
}

void Peers::bulk_idle(MemberId member) {
  auto at = peers_.find(member);
  if (at == peers_.end()) return;
  Peer& peer = *at->second;
  peer.bulk_watched = false;
  if (peer.bulk_calls != 0) return;
  if (runtime_.executor->clock().monotonic_ns() < peer.bulk_used_ns + kBulkIdle)
    return watch_bulk(member, peer);
  close_bulk(peer);
}

void Peers::close_bulk(Peer& peer) {
  if (peer.bulk) peer.bulk->set_urls({});
  for (BulkCall& call : std::exchange(peer.for_bulk, {}))
    lose(runtime_, std::move(call.done), "there is no connection to the other member");
}

uint64_t Peers::connected_since_ns(MemberId member) const {
  auto at = peers_.find(member);
  return at == peers_.end() ? 0 : at->second->connected_since_ns;
}

telemetry::PeerMetrics* Peers::counters(MemberId member) const {
  auto at = peers_.find(member);
  return at == peers_.end() ? nullptr : at->second->metrics.get();
}

bool Peers::is_down(MemberId member) const {
  auto at = peers_.find(member);
  return at != peers_.end() && at->second->is_down;
}

void Peers::stop(const api::RpcError& why) {
  stopped_ = true;
  twins_.stop();
  while (!peers_.empty()) forget(peers_.begin()->first);
  acceptor_.stop(why);
}

}  // namespace quorate::peer
