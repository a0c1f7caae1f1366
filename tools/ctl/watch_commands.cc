// Commands that run until they are interrupted: watch, lock, elect and make-mirror.
#include <signal.h>
#include <unistd.h>

#include <condition_variable>
#include <mutex>
#include <thread>

#include "client/internal/reason.h"
#include "quorate/client/concurrency.h"
#include "tools/ctl/context.h"
#include "tools/ctl/guarded_command.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl {
namespace {

using client::Code;
using client::WatchStream;

// Returns early, with false, when `stop` is signalled.
bool pause(const std::stop_token& stop, std::chrono::seconds duration) {
  std::mutex mutex;
  std::unique_lock guard(mutex);
  std::condition_variable_any().wait_for(guard, stop, duration, [] { return false; });
  return !stop.stop_requested();
}

// ---- watch

struct WatchSpec {
  pb::WatchCreateRequest request;
  std::vector<std::string> command;  // run for each event
  bool prints_progress = false;
};

std::string variable(const char* name) {
  const char* value = getenv(name);
  return value != nullptr ? value : "";
}

WatchSpec watch_spec(const Arguments& arguments) {
  const auto dashes =
      arguments.operands.begin() +
      static_cast<ptrdiff_t>(arguments.operands_before_dashes.value_or(arguments.operands.size()));
  std::vector<std::string> keys(arguments.operands.begin(), dashes);
  WatchSpec spec{{}, {dashes, arguments.operands.end()}};
  if (arguments.operands_before_dashes && spec.command.empty())
    throw Failure(kBadArguments, "no command follows --");
  const std::string key = variable("ETCDCTL_WATCH_KEY"), end = variable("ETCDCTL_WATCH_RANGE_END");
  if (key.empty() && !end.empty())
    throw Failure(kBadArguments, "ETCDCTL_WATCH_RANGE_END requires ETCDCTL_WATCH_KEY");
  if (!key.empty() && !keys.empty())
    throw Failure(kBadArguments, "both a key and ETCDCTL_WATCH_KEY are given; remove one of them");
  if (!key.empty()) keys.push_back(key);
  if (!end.empty()) keys.push_back(end);
  if (keys.empty()) throw Failure(kBadArguments, "missing argument; name the key to watch");
  if (keys.size() > 2)
    throw Failure(kBadArguments, "unexpected argument " + go_quote(keys[2]) + "; put -- before a command");
  if (keys.size() == 2 && arguments.boolean("prefix"))
    throw Failure(kBadArguments, "the range end " + go_quote(keys[1]) + " cannot be combined with --prefix");

  const client::KeyRange range = arguments.boolean("prefix")
                                     ? client::KeyRange::prefix(keys[0])
                                     : client::KeyRange(keys[0], keys.size() == 2 ? keys[1] : "");
  spec.request.set_key(range.key);
  spec.request.set_range_end(range.end);
  spec.request.set_start_revision(arguments.integer("rev"));
  spec.request.set_prev_kv(arguments.boolean("prev-kv"));
  spec.request.set_progress_notify(true);  // keeps the resume point of a quiet watch ahead of compaction
  spec.prints_progress = arguments.boolean("progress-notify");
  return spec;
}

void report_cancellation(const client::Status& status) {
  print_error("watch was canceled (" + describe(status) + ")\n");
}

// Null if the server refused the watch.
std::unique_ptr<WatchStream> open_watch(const Context& context, const WatchSpec& spec) {
  auto stream = WatchStream::open(context.connection(), spec.request);
  if (stream.ok()) return std::move(*stream);
  if (stream.status().code == Code::kUnavailable || stream.status().code == Code::kDeadlineExceeded)
    check(stream.status());
  check_login(stream.status());
  report_cancellation(stream.status());
  return nullptr;
}

void run_for_event(const std::vector<std::string>& command, int64_t revision, const mvccpb::Event& event) {
  const int code =
      run_process(command, {"ETCD_WATCH_REVISION=" + std::to_string(revision),
                            "ETCD_WATCH_EVENT_TYPE=" + go_quote(mvccpb::Event::EventType_Name(event.type())),
                            "ETCD_WATCH_KEY=" + go_quote(event.kv().key()),
                            "ETCD_WATCH_VALUE=" + go_quote(event.kv().value())});
  if (code == 0) return;
  print_error("the command " + go_quote(command[0]) + " ended with exit status " + std::to_string(code) +
              "\n");
  throw Failure(kError, "");
}

// Prints events until the watch ends.
void follow(const Context& context, WatchStream& stream, const WatchSpec& spec) {
  constexpr int64_t kRequestedProgress = -1;  // the watch id in the response to the command `progress`
  pb::WatchResponse response;
  client::Status status;
  for (; (status = stream.next(response)).ok(); response.Clear()) {
    if (response.events().empty()) {
      if (!spec.prints_progress && response.watch_id() != kRequestedProgress) continue;
      print("progress notify: " + std::to_string(response.header().revision()) + "\n");
    }
    context.printer().watch(response);
    if (spec.command.empty()) continue;
    for (const mvccpb::Event& event : response.events())
      run_for_event(spec.command, response.header().revision(), event);
  }
  if (status.code == Code::kCanceled) return;
  report_cancellation(status);
  if (response.canceled()) context.printer().watch(response);
}

// A watch of the interactive mode, with the thread that prints its events.
class BackgroundWatch {
 public:
  BackgroundWatch(const Context& context, std::unique_ptr<WatchStream> stream, const WatchSpec& spec)
      : stream_(std::move(stream)), thread_([this, &context, spec] {
          try {
            follow(context, *stream_, spec);
          } catch (const Failure& failure) {  // the main thread is blocked on standard input
            if (*failure.what() != 0) print_error("Error: " + std::string(failure.what()) + "\n");
            _exit(failure.exit_code());
          }
        }) {}
  ~BackgroundWatch() { stream_->cancel(); }
  void request_progress() { stream_->request_progress(); }

 private:
  std::unique_ptr<WatchStream> stream_;
  std::jthread thread_;
};

[[noreturn]] void watch_interactively(const Context& context) {
  const Program program = line_program({"watch"});
  std::vector<std::unique_ptr<BackgroundWatch>> watches;
  while (const std::optional<std::string> line = read_line()) {
    try {
      const std::optional<std::vector<std::string>> words = split_words(*line);
      if (!words) throw Failure(kInvalidInput, "a quoted string is malformed");
      if (words->empty()) continue;
      if (choose("the command", words->front(), {"watch", "progress"}) == 1) {
        for (const auto& each : watches) each->request_progress();
        continue;
      }
      const WatchSpec spec = watch_spec(parse(program, *words));
      if (auto stream = open_watch(context, spec))
        watches.push_back(std::make_unique<BackgroundWatch>(context, std::move(stream), spec));
    } catch (const Failure& failure) {
      print_error(join({"Invalid command ", go_quote(*line), ": ", failure.what(), "\n"}, ""));
    }
  }
  throw Failure(kInvalidInput, "standard input ended, and with it the watches");
}

// ---- lock and elect

// Every key below NAME/ has a place in the queue, and one without a lease never leaves it by itself. Looks
// for such a key once the wait has lasted a second, unless the result is destroyed first.
std::jthread warn_of_unleased_key(const client::Session& session, const std::string& name) {
  return std::jthread([&session, name](const std::stop_token& stop) {
    if (!pause(stop, std::chrono::seconds(1))) return;
    // With the values, because etcd 3.7 omits the leases from a list of keys.
    const auto oldest =
        session.client().get(client::KeyRange::prefix(name + "/"),
                             {.limit = 100, .sort_by = client::SortBy::kCreateRevision}, {.stop = stop});
    if (!oldest.ok()) return;
    for (const client::KeyValue& kv : oldest->kvs) {
      if (kv.lease == session.lease()) return;
      if (kv.lease == 0)
        return print_error(join({"Warning: waiting behind the key ", go_quote(kv.key),
                                 ", which has no lease and so never expires; delete it, or use a name with "
                                 "no other keys below it\n"},
                                ""));
    }
  });
}

// Prints the holder's key and waits for a signal or the loss of the lock.
int hold(const Context& context, client::Lock& held, std::stop_source& stop) {
  pb::RangeRequest request;
  request.set_key(held.key());
  const auto response = context.call<pb::RangeResponse>("KV/Range", request);
  if (!response.kvs().empty()) {
    context.printer().range(response);
    const std::stop_callback on_loss(held.lost(), [&] { stop.request_stop(); });
    while (pause(stop.get_token(), std::chrono::hours(1))) {
    }
  }
  if (response.kvs().empty() || held.lost().stop_requested())
    throw Failure(kError, "session expired, or the key " + go_quote(held.key()) + " was deleted");
  check(held.release());
  return 0;
}

// Without `guarded`, the command goes on if the lock is lost.
int run_locked(client::Lock& held, const std::vector<std::string>& command, GuardedCommand* guarded) {
  const std::vector<std::string> variables = {"ETCD_LOCK_KEY=" + held.key(),
                                              "ETCD_LOCK_REV=" + std::to_string(held.revision())};
  // A script that was sent our signal would die and leave its children working without the lock. So we
  // ignore signals, from after the fork, or the command would inherit that and be deaf to Ctrl-C.
  const auto ignore_signals = [](int) {
    for (int number : {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2}) signal(number, SIG_IGN);
  };
  int code = 0;
  if (guarded != nullptr) {
    const std::stop_callback on_loss(held.lost(), [guarded] { guarded->stop(); });
    ignore_signals(0);
    code = guarded->run(variables);
  } else {
    const std::stop_callback on_loss(
        held.lost(), [] { print_error("Warning: the lock is lost; the command still runs\n"); });
    code = run_process(command, variables, ignore_signals);
  }
  const bool was_lost = held.lost().stop_requested();
  const client::Status released = held.release();
  if (was_lost && guarded != nullptr)
    throw Failure(kError,
                  "the lock was lost while the command ran, so the command was stopped; causes are an "
                  "outage, which a longer --ttl outlasts, a revoked lease, and a login that fails; "
                  "--keep-running lets the command go on");
  if (code != 0) throw Failure(code, "exit status " + std::to_string(code));
  if (was_lost) throw Failure(kError, "the lock was lost while the command ran");
  check(released);
  return 0;
}

int observe(const Context& context, const std::string& name, const std::stop_token& stop) {
  const client::Client cluster(context.connection());
  check(client::current_leader(cluster, name, {.stop = stop})
            .status());  // observing would wait for a wrong endpoint
  const auto show = [&](const client::KeyValue& leader) {
    // For the header of the other formats. The key may be gone already, so it comes from `leader`.
    pb::RangeResponse response;
    if (context.printer().format() != Printer::Format::kSimple) {
      pb::RangeRequest request;
      request.set_key(leader.key);
      request.set_count_only(true);
      response = context.call<pb::RangeResponse>("KV/Range", request);
    }
    mvccpb::KeyValue& kv = *response.add_kvs();
    kv.set_key(leader.key);
    kv.set_value(leader.value);
    kv.set_create_revision(leader.create_revision);
    kv.set_mod_revision(leader.mod_revision);
    kv.set_version(leader.version);
    kv.set_lease(leader.lease);
    response.set_count(1);
    context.printer().range(response);
    return true;
  };
  const client::Status status = client::observe_leader(cluster, name, show, {.stop = stop});
  if (!stop.stop_requested()) check(status);
  return 0;
}

// ---- make-mirror

class Mirror {
 public:
  explicit Mirror(const Arguments& arguments)
      : source_(arguments),
        destination_(arguments, arguments.operands[0]),
        prefix_(arguments.text("prefix")),
        new_prefix_(arguments.text("dest-prefix")),
        keys_(client::KeyRange::prefix(prefix_)),
        max_operations_(arguments.integer("max-txn-ops")) {
    if (new_prefix_.empty() && !arguments.boolean("no-dest-prefix")) new_prefix_ = prefix_;
    check(destination_.connection()->wait_connected(), kBadConnection);
  }

  uint64_t mirrored() const { return mirrored_; }

  // Copies the keys as of one revision, and returns that.
  int64_t copy() {
    constexpr int64_t kPageKeys = 500;
    ProgressBar bar("Copying");
    pb::RangeRequest request;
    request.set_key(keys_.key);
    request.set_range_end(keys_.end);
    request.set_limit(kPageKeys);
    pb::RangeResponse page = source_.call<pb::RangeResponse>("KV/Range", request);
    request.set_revision(page.header().revision());
    const int64_t total = page.count();
    while (true) {
      for (const mvccpb::KeyValue& kv : page.kvs()) add(kv, false);
      flush();
      bar.set(mirrored_, total);
      if (!page.more() || page.kvs().empty()) return request.revision();
      request.set_key(page.kvs().rbegin()->key() + '\0');
      page = source_.call<pb::RangeResponse>("KV/Range", request, {.timeout = client::kNoTimeout});
    }
  }

  // Repeats each revision from `first` on as one transaction, if it fits into one.
  [[noreturn]] void follow(int64_t first) {
    pb::WatchCreateRequest request;
    request.set_key(keys_.key);
    request.set_range_end(keys_.end);
    request.set_start_revision(first);
    request.set_progress_notify(true);  // as in watch_spec()
    const auto stream = value_of(WatchStream::open(source_.connection(), request));
    for (pb::WatchResponse response;; response.Clear()) {
      check(stream->next(response));
      int64_t revision = 0;
      for (const mvccpb::Event& event : response.events()) {
        if (std::exchange(revision, event.kv().mod_revision()) != event.kv().mod_revision()) flush();
        add(event.kv(), event.type() == mvccpb::Event::DELETE);
      }
      flush();
    }
  }

 private:
  void add(const mvccpb::KeyValue& kv, bool is_delete) {
    constexpr size_t kMaxBytes = 1 << 20, kOverhead = 32;  // below a server's default request limit
    const std::string key = new_prefix_ + kv.key().substr(std::min(prefix_.size(), kv.key().size()));
    const size_t bytes = key.size() + kv.value().size() + kOverhead;
    if (pending_.success_size() >= max_operations_ || pending_bytes_ + bytes > kMaxBytes) flush();
    pending_bytes_ += bytes;
    pb::RequestOp& operation = *pending_.add_success();
    if (is_delete) return operation.mutable_request_delete_range()->set_key(key);
    operation.mutable_request_put()->set_key(key);
    operation.mutable_request_put()->set_value(kv.value());
  }

  void flush() {
    if (pending_.success().empty()) return;
    send(pending_);
    pending_.Clear();
    pending_bytes_ = 0;
  }

  // No call reports the destination's limits, so a transaction that it refuses is sent in halves.
  void send(const pb::TxnRequest& txn) {
    pb::TxnResponse response;
    const client::Status status =
        destination_.try_call("KV/Txn", txn, response, {.timeout = client::kNoTimeout});
    const client::Reason reason = client::reason_of(status);
    const bool may_be_too_large = status.code == Code::kInvalidArgument ||
                                  reason == client::Reason::kTooLargeToSend ||
                                  reason == client::Reason::kTooLargeToReceive;
    if (may_be_too_large && txn.success_size() > 1) {
      pb::TxnRequest halves[2];
      for (int i = 0; i < txn.success_size(); ++i)
        *halves[2 * i / txn.success_size()].add_success() = txn.success(i);
      for (const pb::TxnRequest& half : halves) send(half);
      return;
    }
    check(status);
    mirrored_ += txn.success_size();
  }

  const Context source_, destination_;
  const std::string prefix_;
  std::string new_prefix_;
  const client::KeyRange keys_;
  const int64_t max_operations_;
  pb::TxnRequest pending_;
  size_t pending_bytes_ = 0;
  std::atomic<uint64_t> mirrored_ = 0;
};

}  // namespace

int watch(const Arguments& arguments) {
  if (arguments.boolean("interactive")) watch_interactively(Context(arguments));
  const WatchSpec spec = watch_spec(arguments);
  const Context context(arguments);
  if (const auto stream = open_watch(context, spec)) follow(context, *stream, spec);
  throw Failure(kInterrupted, "watch is canceled by the server");
}

int lock(const Arguments& arguments) {
  const std::vector<std::string> command(arguments.operands.begin() + 1, arguments.operands.end());
  if (command.empty() && arguments.operands_before_dashes == 1)
    throw Failure(kBadArguments, "no command follows --");
  if (command.empty() && arguments.boolean("keep-running"))
    throw Failure(kBadArguments, "--keep-running needs a command; put one after --");
  const std::chrono::seconds ttl(arguments.integer("ttl") > 0 ? arguments.integer("ttl") : 60);
  // The lease of a killed holder has about two thirds of its TTL left, so the command ends before it.
  const client::Duration grace = client::Duration(std::min(ttl, std::chrono::seconds(4))) / 2;
  std::optional<GuardedCommand> guarded;  // before the connection starts threads
  if (!command.empty() && !arguments.boolean("keep-running")) guarded.emplace(command, grace);
  const Context context(arguments);
  std::stop_source stop;
  const SignalHandler signals([&](int) { stop.request_stop(); });
  const client::CallOptions options{.stop = stop.get_token()};
  const auto session = value_of(client::Session::open(client::Client(context.connection()), ttl, options));
  std::jthread warning = warn_of_unleased_key(session, arguments.operands[0]);
  client::Lock held = value_of(client::Lock::acquire(session, arguments.operands[0], options));
  warning = {};
  if (command.empty()) return hold(context, held, stop);
  return run_locked(held, command, guarded ? &*guarded : nullptr);
}

int elect(const Arguments& arguments) {
  const bool listens = arguments.boolean("listen");
  if (listens == (arguments.operands.size() == 2))
    throw Failure(kBadArguments, "give either a proposal, to campaign, or --listen, to observe");
  const Context context(arguments);
  std::stop_source stop;
  const SignalHandler signals([&](int) { stop.request_stop(); });
  if (listens) return observe(context, arguments.operands[0], stop.get_token());
  const client::CallOptions options{.stop = stop.get_token()};
  const auto session = value_of(
      client::Session::open(client::Client(context.connection()), std::chrono::seconds(60), options));
  std::jthread warning = warn_of_unleased_key(session, arguments.operands[0]);
  client::Leadership leadership =
      value_of(client::Leadership::campaign(session, arguments.operands[0], arguments.operands[1], options));
  warning = {};
  return hold(context, leadership, stop);
}

int make_mirror(const Arguments& arguments) {
  if (arguments.boolean("no-dest-prefix") && !arguments.text("dest-prefix").empty())
    throw Failure(kBadArguments, "--dest-prefix cannot be combined with --no-dest-prefix");
  if (arguments.integer("max-txn-ops") < 1) throw Failure(kBadArguments, "--max-txn-ops must be at least 1");
  Mirror mirror(arguments);
  const std::jthread reporter([&](const std::stop_token& stop) {
    try {
      while (pause(stop, std::chrono::seconds(30))) print(std::to_string(mirror.mirrored()) + "\n");
    } catch (const Failure& failure) {  // mirroring goes on without its count
      print_error("Warning: " + std::string(failure.what()) + "\n");
    }
  });
  mirror.follow(arguments.integer("rev") > 1 ? arguments.integer("rev") : mirror.copy() + 1);
}

}  // namespace quorate::ctl
