// Seeded sequences of all that the core may do with calls, at both ends and inside callbacks too, against a
// model. Most sequences meet one fault of the connection at a random point.
#include <algorithm>

#include "tools/check/transport/rig.h"

namespace quorate::check {
namespace {

using plugin::EndCause;

enum class Trouble { kNone, kReset, kEndOfInput, kSilence, kDrain, kNoMemory };
constexpr const char* kTroubleNames[] = {"no fault",
                                         "a reset",
                                         "the end of the input",
                                         "a peer that falls silent",
                                         "drain()",
                                         "charge() returns false"};

// What the two ends of one call have done.
struct Exchanged {
  std::string name;
  Call* client = nullptr;
  Call* server = nullptr;  // null until it has arrived
  Metadata metadata, headers, trailers;
  std::vector<std::string> requests, responses;
  bool is_half_closed = false, is_cancelled = false, is_finished = false, has_headers = false;
  bool must_complete = true;  // false: the fault may have ended it
  uint32_t code = 0;
  std::string text;
};

Ends random_ends(std::mt19937_64& random) {
  Ends ends;
  ends.client_clock_ns = kSecond + random() % (1'000'000 * kSecond);
  ends.server_clock_ns = kSecond + random() % (1'000'000 * kSecond);
  ends.listener = random() % 2 == 0 ? Ends::kOnlyCalls : Ends::kCallsAndHttp;
  for (plugin::TransportLimits* limits : {&ends.client_limits, &ends.server_limits}) {
    limits->send_mark = uint64_t{4096} << random() % 7;
    limits->keepalive_min_time_ns = 0;
    limits->keepalive_interval_ns = limits->keepalive_timeout_ns = 10 * kSecond;
  }
  return ends;
}

class CallSequence {
 public:
  CallSequence(const Plugin& transport, uint64_t seed)
      : random_(seed), net_(transport, random_ends(random_)) {
    net_.server.echoes = false;
    net_.server.after_call = [this](Call& call) { arrive(call); };
  }
  ~CallSequence() { reacts_ = false; }

  void run(Trouble trouble) {
    const uint64_t steps = 40 + dice(120), trouble_at = dice(steps);
    for (uint64_t i = 0; i < steps; ++i) {
      if (i == trouble_at) cause(trouble);
      next();
      for (const Exchanged& call : calls_) require_safety(call);
    }
    wind_up();
  }

 private:
  uint64_t dice(uint64_t sides) { return random_() % sides; }
  bool is_connected() const { return net_.client.socket->is_open() && net_.server.socket->is_open(); }

  std::string some_bytes(uint64_t size, bool is_text) {
    std::string bytes(size, 0);
    uint64_t state = random_();
    for (char& c : bytes) {
      state = state * 6364136223846793005 + 1;
      c = static_cast<char>(is_text ? '!' + (state >> 56) % 94 : state >> 56);
    }
    return bytes;
  }
  Metadata some_metadata() {
    Metadata metadata;
    if (dice(2) == 0) metadata.emplace_back("token", some_bytes(dice(2) == 0 ? dice(20) : dice(3000), true));
    if (dice(2) == 0) metadata.emplace_back("data-bin", some_bytes(dice(20), false));
    return metadata;
  }

  void next() {
    const uint64_t choice = dice(100);
    if (choice < 8 || calls_.empty()) return open();
    if (choice < 64) return act(calls_[dice(calls_.size())], choice % 2 == 0);
    if (choice < 94) return void(net_.carry(choice % 2 == 0, 1 + dice(uint64_t{1} << dice(18))));
    if (choice < 96)
      return net_.client.socket->advance(dice(2'000'000)), net_.server.socket->advance(dice(2'000'000));
    settle();
  }

  void open() {
    if (!net_.client.socket->is_open() || net_.client.drainings != 0) return;
    Exchanged& call = calls_.emplace_back();
    call.name = "call " + std::to_string(calls_.size());
    call.must_complete = !has_trouble_;
    call.metadata = some_metadata();
    call.metadata.emplace_back("number", std::to_string(calls_.size()));
    trace("open_call() of " + call.name);
    call.client = &net_.client.open(call.metadata);
    call.client->send_mark = net_.client.socket->info().limits->send_mark;
    call.client->after_event = [this] { react(false); };
  }

  void arrive(Call& served) {
    const auto call = std::ranges::find_if(calls_, [&](const Exchanged& candidate) {
      return std::ranges::count(served.headers, candidate.metadata.back()) != 0;
    });
    require(call != calls_.end() && call->server == nullptr, "a call arrived twice, or without its metadata");
    require_metadata(served.headers, call->metadata, "the server's CallInfo::metadata");
    require(served.headers.size() < call->metadata.size() + 8, "a call arrived with the metadata of others");
    trace("on_call() of " + call->name);
    call->server = &served;
    served.send_mark = net_.server.socket->info().limits->send_mark;
    served.after_event = [this] { react(true); };
    if (reacts_ && dice(4) == 0) act(*call, true);
  }

  void react(bool at_server) {
    if (reacts_ && dice(4) == 0)
      act(calls_[calls_.size() - 1 - dice(std::min<size_t>(calls_.size(), 3))], at_server);
  }

  void act(Exchanged& call, bool at_server) {
    Call* const end = at_server ? call.server : call.client;
    if (end == nullptr) return;
    const std::string who = (at_server ? "the server of " : "the client of ") + call.name + ": ";
    const bool is_over = at_server ? call.is_finished : call.is_half_closed || call.is_cancelled;
    const uint64_t choice = dice(20);
    if (end->ended) {
      trace(who + "write() and request() after on_end()");
      end->write("late");
      end->request(1);
    } else if (choice < 7) {
      const uint64_t messages = dice(8) == 0 ? uint64_t{1} << 32 : dice(4);
      trace(who + "request(" + std::to_string(messages) + ")");
      end->request(messages);
    } else if (choice == 7 && !at_server) {
      trace(who + "cancel()");
      call.is_cancelled = true;
      end->cancel();
    } else if (is_over) {
      return;
    } else if (choice < 10) {
      at_server ? finish(call) : half_close(call);
    } else if (choice < 12 && at_server && !std::exchange(call.has_headers, true)) {
      trace(who + "headers()");
      end->send_headers(call.headers = some_metadata());
    } else {
      write(call, at_server, who);
    }
  }

  void write(Exchanged& call, bool at_server, const std::string& who) {
    const uint64_t count = dice(40) == 0 ? 300 : 1;
    const uint64_t size = count > 1      ? dice(2)
                          : dice(4) == 0 ? (uint64_t{1} << dice(18)) + dice(3) - 1
                                         : dice(100);
    trace(who + "write() of " + std::to_string(count) + " x " + std::to_string(size) + " bytes");
    call.has_headers |= at_server;
    for (uint64_t i = 0; i < count; ++i) {
      const std::string& message =
          (at_server ? call.responses : call.requests).emplace_back(some_bytes(size, false));
      if (at_server && dice(3) == 0)
        call.server->write_in_parts(message);
      else
        (at_server ? call.server : call.client)->write(message);
    }
  }

  void half_close(Exchanged& call) {
    trace("the client of " + call.name + ": half_close()");
    call.is_half_closed = true;
    call.client->half_close();
  }

  void finish(Exchanged& call) {
    call.is_finished = true;
    call.code = dice(2) == 0 ? 0 : static_cast<uint32_t>(dice(17));
    call.text = call.code == 0 ? "" : some_bytes(dice(2) == 0 ? 10 : 1000, true);
    trace("the server of " + call.name + ": finish(" + std::to_string(call.code) + ")");
    call.server->finish(call.code, call.text, call.trailers = some_metadata());
  }

  void cause(Trouble trouble) {
    if (trouble == Trouble::kNone) return;
    const bool at_server = trouble == Trouble::kDrain || dice(2) == 0;
    trace(kTroubleNames[static_cast<int>(trouble)] +
          std::string(at_server ? " at the server" : " at the client"));
    has_trouble_ = true;
    for (Exchanged& call : calls_) call.must_complete = trouble == Trouble::kDrain && call.server != nullptr;
    Socket& socket = at_server ? *net_.server.socket : *net_.client.socket;
    if (trouble == Trouble::kDrain) return socket.session()->drain();
    if (trouble == Trouble::kNoMemory)
      return void(socket.budget = socket.charged() + static_cast<int64_t>(dice(20'000)));
    is_cut_ = true;
    if (trouble == Trouble::kEndOfInput) socket.end_input();
    if (trouble == Trouble::kSilence) {
      socket.advance(60 * kSecond);
      require(!socket.is_open() || (!at_server && socket.session()->open_calls() == 0),
              "the connection stays open after keepalive_interval_ns and keepalive_timeout_ns");
    }
    net_.client.reset();
    net_.server.reset();
  }

  // What holds at every moment.
  static void require_safety(const Exchanged& call) {
    const auto require_last = [&](const std::vector<std::string>& found,
                                  const std::vector<std::string>& sent) {
      require(found.size() <= sent.size() && (found.empty() || found.back() == sent[found.size() - 1]),
              call.name + " has lost, changed or repeated a message");
    };
    const Call& client = *call.client;
    require_last(client.messages, call.responses);
    if (client.ended && client.code == 0)
      require(call.is_finished && call.code == 0 && client.messages.size() == call.responses.size(),
              call.name + " ended with ok at the client, before the server's finish() or its last message");
    if (call.server == nullptr) return;
    require_last(call.server->messages, call.requests);
    if (call.server->half_closed)
      require(call.is_half_closed && call.server->messages.size() == call.requests.size(),
              call.name + " got on_half_close() before the client's half_close() or its last message");
  }

  // What holds when all bytes have arrived.
  void require_progress(const Exchanged& call) const {
    const Call& client = *call.client;
    if (call.is_cancelled) {
      require(client.ended && (call.server == nullptr || call.server->ended),
              call.name + " goes on after cancel()");
      return;
    }
    require(call.server != nullptr, call.name + " has not arrived");
    const Call& server = *call.server;
    const bool has_responses = client.messages.size() == call.responses.size();
    // A drained connection closes when all is sent, and takes along what the client has not asked for by
    // then.
    if (client.ended_without_credit && !has_responses && call.is_finished && !is_connected()) return;
    if (client.ended || (call.is_finished && has_responses)) {
      require(call.is_finished, call.name + " ended with code " + std::to_string(client.code) + " " +
                                    quote(client.text) + ", but nobody ended it");
      require_end(client, call.code, call.name);
      require(client.messages == call.responses,
              call.name + " lost messages that were written before finish()");
      require(client.text == call.text && client.cause == EndCause::kFinished,
              call.name + " has another status");
      require_metadata(client.trailers, call.trailers, "the client's trailers");
      require(server.ended, call.name + " got no on_end() at the server");
    }
    require_metadata(client.headers, call.headers, "the client's headers");
    require(has_responses || client.credit() == 0,
            "the client of " + call.name + " has credit, but gets no message");
    if (call.is_finished) return;
    const bool has_requests = server.messages.size() == call.requests.size();
    require(has_requests || server.credit() == 0,
            "the server of " + call.name + " has credit, but gets no message");
    for (const auto& [end, is_empty] :
         {std::pair(&server, has_responses), std::pair(&client, has_requests)}) {
      require(!is_empty || end->writer()->queued_bytes() == 0,
              call.name + " has queued_bytes(), but all has arrived");
      require(!is_empty || !end->awaits_writable || (end == &client && call.is_half_closed),
              call.name + " got no on_writable() when its queue had emptied");
    }
    require(!has_requests || server.messages == call.requests, call.name + " has changed a message");
    require(!has_requests || server.half_closed == call.is_half_closed,
            call.name + " got no on_half_close(), which needs no credit");
  }

  void settle() {
    trace("all bytes arrive");
    net_.run(dice(2) == 0 ? nullptr : &random_);
    if (!has_trouble_)
      require(is_connected(),
              "a session closed its connection " + net_.client.socket->error() + net_.server.socket->error());
    for (const Exchanged& call : calls_)
      if (call.must_complete) require_progress(call);
    for (const Endpoint* end : std::initializer_list<const Endpoint*>{&net_.client, &net_.server}) {
      const auto open = std::ranges::count_if(end->calls, [](const auto& call) { return !call->ended; });
      if (is_connected())
        require(end->socket->session()->open_calls() == static_cast<uint64_t>(open),
                "open_calls() is not the number of calls that have not ended");
    }
  }

  void wind_up() {
    reacts_ = false;
    if (is_cut_) return;
    trace("all calls get credit, and finish");
    net_.client.socket->budget = net_.server.socket->budget = INT64_MAX;
    net_.run();
    for (Exchanged& call : calls_) {
      call.client->request(1'000'000);
      if (call.server != nullptr) call.server->request(1'000'000);
    }
    settle();
    for (Exchanged& call : calls_)
      if (call.server != nullptr && !call.is_finished) finish(call);
    settle();
    for (const Exchanged& call : calls_) {
      require_safety(call);
      require(call.client->ended || !is_connected(), call.name + " never ends");
    }
    if (!is_connected()) return;
    calls_.clear();
    net_.client.forget_calls();
    net_.server.forget_calls();
  }

  std::mt19937_64 random_;
  std::deque<Exchanged> calls_;
  bool reacts_ = true, has_trouble_ = false, is_cut_ = false;
  Loopback net_;  // last: its end may still call back
};

}  // namespace

void check_call_sequences(const Target& target) {
  const Plugin transport(target);
  for (uint64_t run = 0; run < (target.thorough ? 4000 : 80); ++run) {
    const auto trouble = static_cast<Trouble>(run % 8 < std::size(kTroubleNames) ? run % 8 : 0);
    step("sequence " + std::to_string(target.seed_of(run)) + ", with " +
         kTroubleNames[static_cast<int>(trouble)]);
    trace("a new connection");
    CallSequence(transport, target.seed_of(run)).run(trouble);
  }
}

}  // namespace quorate::check
