#include "tools/ctl/bundle/facts.h"

#include <algorithm>
#include <ctime>
#include <future>
#include <thread>

#include "tools/ctl/status/survey.h"

namespace quorate::ctl::bundle {
namespace {

using Clock = std::chrono::steady_clock;
using status::Member;

constexpr size_t kMaxMembers = 128;  // each takes a thread, and a server supplies the list
constexpr uint64_t kLoadRows = 100;  // the most that a member gives

// A member that is cut off could report only on itself, so the calls go to the given endpoints that have a
// leader, if there are any.
client::Options options_for_calls(const status::Survey& survey) {
  client::Options options = survey.options;
  std::erase_if(options.endpoints, [&](const std::string& endpoint) {
    return std::ranges::none_of(survey.cluster.members, [&](const Member& member) {
      return member.report && member.report->endpoint == endpoint && member.report->has_leader &&
             !member.is_learner;
    });
  });
  return options.endpoints.empty() ? survey.options : options;
}

// What follows the status. It uses the status's token, since a login would wait for a quorum again.
class Sampler {
 public:
  Sampler(const status::Survey& survey, Redactor* redactor)
      : survey_(survey),
        redactor_(redactor),
        connection_(client::Connection::open(options_for_calls(survey))) {}

  std::map<uint64_t, Scrape> scrape_all() const {
    std::map<uint64_t, std::future<Scrape>> pending;
    for (const Member& member : survey_.cluster.members) {
      if (member.id != 0 && member.has_started() && pending.size() < kMaxMembers)
        pending[member.id] = std::async(std::launch::async, &Sampler::scrape, this, std::cref(member));
    }
    std::map<uint64_t, Scrape> scrapes;
    for (auto& [id, scrape] : pending) scrapes[id] = scrape.get();
    return scrapes;
  }

  client::Result<quoratepb::LoadResponse> fetch_load() const {
    quoratepb::LoadRequest request;
    request.set_limit(kLoadRows);
    quoratepb::LoadResponse response;
    if (client::Status status = call("/quoratepb.Inspect/Load", request, response); !status.ok())
      return status;
    return response;
  }

 private:
  client::Status call(const char* path, const Message& request, Message& response) const {
    if (!connection_.ok()) return connection_.status();
    return (*connection_)->call(path, request, response, {.require_leader = false});
  }

  // A member that cannot be reached from here may still respond to the others.
  Scrape scrape(const Member& member) const {
    Scrape result;
    result.is_proxied = !member.report || !member.report->metrics_error.empty();
    const std::string page = result.is_proxied ? fetch_proxied(member.id, &result.error)
                                               : status::fetch_metrics_text(member.report->endpoint,
                                                                            survey_.options, &result.error);
    result.time = Clock::now();
    if (status::parse_metrics(page).id == member.id)
      result.page = redactor_->metrics(page);
    else if (result.error.empty())
      result.error = "the page is not this member's; a load balancer may be in between";
    result.error = without_credentials(result.error);
    return result;
  }

  std::string fetch_proxied(uint64_t id, std::string* error) const {
    quoratepb::MemberRequest request;
    request.set_id(id);
    request.add_metrics("");  // every name begins with it
    quoratepb::MemberResponse response;
    const client::Status status = call("/quoratepb.Inspect/Member", request, response);
    if (!status.ok() || !response.has_status())
      *error = "they cannot be fetched directly, or through another member (" +
               (status.ok() ? response.error() : describe(status)) + ")";
    return response.metrics();
  }

  const status::Survey& survey_;
  Redactor* const redactor_;
  const client::Result<std::shared_ptr<client::Connection>> connection_;
};

void add_load(client::Result<quoratepb::LoadResponse> load, Redactor* redactor, Facts* facts) {
  if (!load.ok()) {
    const bool is_denied = load.status().code == client::Code::kPermissionDenied;
    facts->missing.push_back("The load report: " + without_credentials(describe(load.status())) +
                             (is_denied ? "; it needs the role quorate:monitor or root" : ""));
    return;
  }
  redactor->load(&*load);
  for (const quoratepb::LoadGap& gap : load->missing())
    facts->missing.push_back(
        join({"The load on ", gap.name().empty() ? hex(gap.id()) : gap.name(), ": ", gap.error()}, ""));
  facts->load = std::move(*load);
}

void note_gaps_of(const Member& member, Facts* facts) {
  const auto note = [&](const char* what, const std::string& cause) {
    if (!cause.empty()) facts->missing.push_back(join({what, status::label_of(member), ": ", cause}, ""));
  };
  if (!member.has_started()) return note("Everything of ", "it has not started");
  note("The status of ", member.report ? member.report->status_error : member.error);
  if (!facts->start.contains(member.id))
    return note("The metrics of ", member.id == 0 ? "it does not respond" : "there are too many members");
  const std::string &start = facts->start[member.id].error, &end = facts->end[member.id].error;
  if (start == end) return note("The metrics of ", start);
  note("The first metrics of ", start);
  note("The second metrics of ", end);
}

}  // namespace

Facts collect(const Context& context, std::chrono::nanoseconds interval, Redactor* redactor) {
  Facts facts{.start_unix_s = std::time(nullptr), .interval = interval, .has_names = redactor->keeps_names()};
  // The findings get their names from the metrics, so they are made from redacted ones.
  const status::SurveyOptions how{
      .deadline = Clock::now() + kStatusTimeouts * context.connection()->options().request_timeout,
      .filter = [redactor](std::string_view page) { return redactor->metrics(page); }};
  status::Survey survey;
  try {
    survey = status::survey(context, how);
  } catch (const Failure& failure) {
    if (failure.exit_code() == kBadConnection) throw;
    facts.missing.push_back("Everything: " + without_credentials(failure.what()));
    return facts;
  }
  if (Clock::now() >= how.deadline)
    facts.missing.emplace_back("Part of the status: it ran out of time, which may explain its timeouts");
  facts.cluster = survey.cluster;
  remove_credentials(&*facts.cluster);
  facts.findings = status::find_problems(*facts.cluster, std::time(nullptr));
  if (!facts.cluster->list_error.empty())
    facts.missing.push_back("The list of members: " + facts.cluster->list_error);

  const Sampler sampler(survey, redactor);
  const Clock::time_point end = Clock::now() + interval;
  facts.start = sampler.scrape_all();
  std::this_thread::sleep_until(end);
  auto load = std::async(std::launch::async, &Sampler::fetch_load, &sampler);
  facts.end = sampler.scrape_all();
  for (const Member& member : facts.cluster->members) note_gaps_of(member, &facts);
  add_load(load.get(), redactor, &facts);
  return facts;
}

}  // namespace quorate::ctl::bundle
