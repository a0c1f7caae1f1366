#include "tools/ctl/standby_commands.h"

#include <thread>

#include "standby.pb.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/context.h"
#include "tools/ctl/json.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl {
namespace {

using namespace std::chrono_literals;
using quoratepb::StandbyResponse;
using std::to_string;

constexpr client::Duration kCheckTimeout = 30s;
constexpr std::chrono::seconds kFailoverTime = 30s;

// The source supplies parts of these texts.
std::string printable(const std::string& text) {
  const std::string quoted = go_quote(text);
  return quoted.substr(1, quoted.size() - 2);
}

std::vector<std::string> texts_of(const google::protobuf::RepeatedPtrField<std::string>& texts,
                                  std::string (*convert)(const std::string&)) {
  std::vector<std::string> out;
  for (const std::string& text : texts) out.push_back(convert(text));
  return out;
}

std::string list_blockers(const StandbyResponse& response) {
  std::string text;
  for (const std::string& blocker : texts_of(response.blockers(), printable)) text += "\n  - " + blocker;
  return text;
}

int64_t lag_of(const StandbyResponse& response) {
  return std::max<int64_t>(response.source_revision() - response.header().revision(), 0);
}

std::string describe_lag(const StandbyResponse& response) {
  if (response.source_revision() == 0) return "unknown, because this member has not reached the source";
  const std::chrono::milliseconds age(response.lag_ms());
  const std::string revisions = to_string(lag_of(response)) + " revisions";
  const std::string lag = age < 5s ? revisions : lag_of(response) == 0 ? "unknown" : "at least " + revisions;
  return lag + "; last up to date " + format_duration(age) + " ago";
}

std::string format_seconds(uint64_t unix_s) {
  return archive::format_time(static_cast<int64_t>(unix_s) * archive::kSecond);
}

std::string describe_primary(const StandbyResponse& response) {
  const std::string revision = to_string(response.promoted_revision());
  std::string text = response.forced()
                         ? "This cluster was promoted by force. It has the source's history up to revision " +
                               revision + ", and is now at revision " +
                               to_string(response.header().revision()) + ".\n"
                         : "This cluster took over at revision " + revision + ". ";
  if (!response.source_fenced())
    return text + "The source is not fenced. Make sure that it never serves clients again.\n";
  return text + (response.forced() ? "The source has returned and is fenced. Stop it.\n"
                                   : "The source is fenced: stop it, and do not disarm its alarm.\n");
}

std::string describe_status(const StandbyResponse& response) {
  if (response.role() == "none") return "This cluster is not a standby.\n";
  std::string text = "Role:        " + printable(response.role()) + "\n";
  for (const std::string& problem : texts_of(response.problems(), printable))
    text += "Problem:     " + problem + "\n";
  if (response.role() == "primary") {
    const uint64_t seen = response.source_seen_unix_seconds();
    return text + describe_primary(response) + "The source was last seen " +
           (seen == 0 ? "before this member started" : "at " + format_seconds(seen)) + ".\n";
  }
  text += "Source:      " + join(texts_of(response.source_urls(), printable), ", ");
  if (response.source_cluster_id() != 0) text += " (cluster " + hex(response.source_cluster_id()) + ")";
  text += "\nRevision:    " + to_string(response.header().revision());
  if (response.role() != "broken") text += "\nLag:         " + describe_lag(response);
  text += "\nHashes:      ";
  text += response.compared_revision() == 0 ? "not compared yet"
                                            : "equal at revision " + to_string(response.compared_revision()) +
                                                  ", " + format_seconds(response.compared_unix_seconds());
  if (response.role() == "following" && !response.cause().empty())
    text += "\nLast abort:  " + printable(response.cause());
  return text + "\nPromotion:   " + (response.blockers().empty() ? "possible" : "blocked") +
         list_blockers(response) + "\n";
}

std::string to_json(const StandbyResponse& response) {
  const std::identity same;
  return dump({{"role", response.role()},
               {"cause", response.cause()},
               {"revision", response.header().revision()},
               {"source_urls", json_array(response.source_urls(), same)},
               {"source_cluster_id", hex(response.source_cluster_id())},
               {"source_revision", response.source_revision()},
               {"lag_revisions", lag_of(response)},
               {"lag_ms", response.lag_ms()},
               {"compared_revision", response.compared_revision()},
               {"compared_unix_seconds", response.compared_unix_seconds()},
               {"promoted_revision", response.promoted_revision()},
               {"forced", response.forced()},
               {"source_fenced", response.source_fenced()},
               {"source_seen_unix_seconds", response.source_seen_unix_seconds()},
               {"problems", json_array(response.problems(), same)},
               {"blockers", json_array(response.blockers(), same)}}) +
         "\n";
}

void show(const Context& context, const StandbyResponse& response, const std::string& text) {
  Printer::Forms forms{&response};
  forms.simple = forms.table = [&] { return text; };
  forms.json = [&] { return to_json(response); };
  context.printer().show(forms);
}

// Both calls may be repeated, so a change of leader only delays them. After a stop request, the result may be
// empty.
StandbyResponse call(const Context& context, const std::string& method, const Message& request,
                     client::Duration timeout, const std::stop_token& stop = {}) {
  check(context.connection()->wait_connected());
  std::optional<std::chrono::steady_clock::time_point> give_up;
  for (;;) {
    StandbyResponse response;
    const client::Status status =
        context.connection()->call("/quoratepb.Standby/" + method, request, response, {timeout, stop});
    if (status.ok() || stop.stop_requested()) return response;
    if (status.code == client::Code::kUnimplemented)
      throw Failure(kError,
                    "this server has no standby service; point --endpoints at the standby, not its source");
    const auto now = std::chrono::steady_clock::now();
    if (!give_up) give_up = now + kFailoverTime;
    if (status.code != client::Code::kUnavailable || now > *give_up)
      check(status, kError,
            method == "Promote" && status.outcome_unknown ? "the outcome is unknown; see `standby status`"
                                                          : "");
    std::this_thread::sleep_for(200ms);
  }
}

StandbyResponse read_status(const Context& context, const Arguments& arguments, bool with_checks) {
  quoratepb::StandbyStatusRequest request;
  request.set_check(with_checks);
  return call(
      context, "Status", request,
      arguments.given("command-timeout") ? context.connection()->options().request_timeout : kCheckTimeout);
}

int status(const Arguments& arguments) {
  const Context context(arguments);
  const StandbyResponse response = read_status(context, arguments, true);
  show(context, response, describe_status(response));
  return response.role() == "broken" || response.role() == "none" ? kError : 0;
}

StandbyResponse call_promote(const Context& context, const Arguments& arguments,
                             const quoratepb::StandbyPromoteRequest& request) {
  std::stop_source stop;
  const SignalHandler signals([&](int) { stop.request_stop(); });
  StandbyResponse response =
      call(context, "Promote", request,
           arguments.given("command-timeout") ? context.connection()->options().request_timeout
                                              : client::kNoTimeout,
           stop.get_token());
  if (!stop.stop_requested()) return response;
  if (request.dry_run()) throw Failure(kInterrupted, "interrupted");
  print_error("Interrupted; checking whether the promotion has stopped\n");
  std::this_thread::sleep_for(2500ms);  // longer than the leader waits for the members' consent
  const std::string role = read_status(context, arguments, true).role();
  if (role == "fencing" || role == "primary")
    throw Failure(kInterrupted,
                  "too late to stop the promotion: the role is " + role + "; see `standby status`");
  throw Failure(kInterrupted, "the promotion has stopped, and the role is " + printable(role));
}

int promote(const Arguments& arguments) {
  quoratepb::StandbyPromoteRequest request;
  request.set_dry_run(arguments.boolean("dry-run"));
  request.set_ignore_clients(arguments.boolean("ignore-clients"));
  request.set_ignore_fence(arguments.boolean("ignore-fence"));
  request.set_force(arguments.boolean("force"));
  request.set_bump_revision(arguments.integer("bump-revision"));
  if (request.bump_revision() != 0 && !request.force())
    throw Failure(kBadArguments, "--bump-revision requires --force; an ordinary promotion loses no revision");
  const Context context(arguments);
  // The choice cannot be made afterwards.
  if (request.force() && !request.dry_run() && !arguments.given("bump-revision")) {
    const StandbyResponse state = read_status(context, arguments, false);
    if (state.role() == "following" || state.role() == "fencing") {
      throw Failure(kBadArguments,
                    "this standby has revision " + to_string(state.header().revision()) +
                        ", and the source's clients may have seen later ones. Add "
                        "--bump-revision=1000000000, so that those that watch or cache, such as "
                        "Kubernetes, reload their data; or --bump-revision=0 to use those revisions again");
    }
  }
  const StandbyResponse response = call_promote(context, arguments, request);
  if (!response.blockers().empty()) {
    if (context.printer().format() == Printer::Format::kJson) show(context, response, "");
    throw Failure(kError, "the standby was not promoted:" + list_blockers(response));
  }
  const std::string revision = to_string(response.header().revision());
  if (response.role() == "primary") {
    show(context, response, describe_primary(response));
  } else if (request.force()) {
    show(context, response,
         "Dry run: the source does not answer. This standby has its history up to revision " + revision +
             ".\nIf clients cache, as Kubernetes does, add --bump-revision=1000000000.\n");
  } else {
    show(context, response,
         "Dry run: the hashes are equal at revision " + to_string(response.compared_revision()) +
             ", and nothing stops a promotion.\n");
  }
  return 0;
}

}  // namespace

// clang-format off
std::vector<Command> standby_commands() {
  using enum FlagType;
  return {
    {"standby", "", 0, 0, "Inspect and promote a cluster that follows another one"},
    {"standby status", "", 0, 0, "Print a standby's role, lag and last comparison, and what would stop a promotion",
     "Exits with 1 if the cluster is broken, or never was a standby.", "quoratectl standby status", {}, status},
    {"standby promote", "", 0, 0, "Make a standby take over from its source",
     "Compares the hashes of both clusters, fences the source with a CORRUPT alarm, applies its last changes and "
     "takes over. The standby's clients stay connected. Once the source is being fenced, interrupting the command "
     "does not stop the promotion.\n\n"
     "With --force, the source must not answer, and what the standby has not received from it is lost.",
     "quoratectl standby promote --dry-run\n"
     "quoratectl standby promote\n"
     "quoratectl standby promote --force --bump-revision=1000000000",
     {{"dry-run", kBool, "", "Make all checks, and change nothing"},
      {"ignore-clients", kBool, "", "Promote although the source has other clients, which will read stale data"},
      {"force", kBool, "", "Promote without the source, because it is lost"},
      {"ignore-fence", kBool, "", "With --force: promote although another standby had fenced the source"},
      {"bump-revision", kInt, "", "With --force: add this to the revision, and mark the result as compacted"}},
     promote}};
}
// clang-format on

}  // namespace quorate::ctl
