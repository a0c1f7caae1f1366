#include "server/standby/other_clients.h"

#include <charconv>
#include <set>

#include "api/ids.h"

namespace quorate::server::standby {
namespace {

constexpr char kCure[] = "; move them to the standby, or use --ignore-clients";
// The standby's own keep-alive streams last for one renewal, so they are rarely open in every round.
constexpr size_t kRounds = 6;
constexpr size_t kMaxUrls = 64;  // the source supplies the list

class Census : public std::enable_shared_from_this<Census> {
 public:
  Census(Session& session, UniqueFunction<void(std::vector<std::string>)> done)
      : session_(session), done_(std::move(done)) {}

  void start(const api::MemberListResponse& list) {
    const std::vector<std::string>& given = session_.env.options.standby.urls;
    std::set<std::string> urls(given.begin(), given.end());
    for (const api::Member& member : list.members) {
      if (member.clientURLs.empty()) continue;  // it has never started
      members_[member.ID].name = member.name.substr(0, 128);
      for (const std::string_view url : member.clientURLs) {
        members_[member.ID].url = url;
        if (urls.size() < kMaxUrls) urls.emplace(url);
      }
    }
    fetch(urls);
  }

 private:
  struct Member {
    std::string name, url;
    std::vector<ClientCounts> samples;  // one for each round, unless one has failed
  };

  void fetch(const std::set<std::string>& urls) {
    pending_ = urls.size();
    if (urls.empty()) return report();
    for (const std::string& url : urls) {
      session_.env.host.source->fetch_metrics(
          url, session_.scope().guard(
                   [self = shared_from_this(), url](const plugin::Status& status, const std::string& page) {
                     self->errors_[url] = status.ok() ? "the page is not this member's" : status.text();
                     self->take(url, parse_client_counts(page));
                   }));
    }
  }

  void take(const std::string& url, const ClientCounts& counts) {
    if (const auto at = members_.find(counts.member);
        at != members_.end() && at->second.samples.size() == round_) {
      at->second.samples.push_back(counts);
      at->second.url = url;
    }
    if (--pending_ != 0) return;
    if (++round_ == kRounds) return report();
    std::set<std::string> urls;
    for (const auto& [id, member] : members_) {
      if (member.samples.size() == round_) urls.insert(member.url);
    }
    session_.scope().after(kSecond / (kRounds - 1), [self = shared_from_this(), urls] { self->fetch(urls); });
  }

  void report() {
    std::vector<std::string> findings;
    ClientCounts total;
    for (const auto& [id, member] : members_) {
      if (member.samples.size() < kRounds) {
        const std::string& error = errors_[member.url];
        const char* const advice = error.find("timed out") != error.npos
                                       ? "try again, or see docs/operate/standby.md if that member is down"
                                       : "check that yourself, and use --ignore-clients";
        findings.push_back("cannot tell whether the source's member " + member.name + " has clients (" +
                           member.url + "/metrics: " + error + "); " + advice);
        continue;
      }
      ClientCounts least = member.samples.front();
      for (const ClientCounts& sample : member.samples) {
        least.watch_streams = std::min(least.watch_streams, sample.watch_streams);
        least.keep_alive_streams = std::min(least.keep_alive_streams, sample.keep_alive_streams);
        least.range_calls = std::min(least.range_calls, sample.range_calls);
      }
      total.watch_streams += least.watch_streams;
      total.keep_alive_streams += std::max<int64_t>(least.keep_alive_streams, 0);
      total.range_calls += member.samples.back().range_calls - least.range_calls;
    }
    const auto add = [&findings](uint64_t count, const char* what) {
      if (count != 0) findings.push_back("other clients have " + std::to_string(count) + what + kCure);
    };
    add(std::max<uint64_t>(total.watch_streams, 1) - 1, " watch stream(s) on the source");
    add(total.keep_alive_streams, " keep-alive stream(s) on the source, and may hold locks");
    add(total.range_calls, " read(s) on the source within a second");
    done_(std::move(findings));
  }

  Session& session_;
  UniqueFunction<void(std::vector<std::string>)> done_;
  std::map<uint64_t, Member> members_;
  std::map<std::string, std::string> errors_;  // by URL
  size_t pending_ = 0, round_ = 0;
};

}  // namespace

ClientCounts parse_client_counts(std::string_view page) {
  constexpr std::string_view kId = "etcd_server_id{server_id=\"";
  ClientCounts counts;
  uint64_t started = 0, handled = 0;
  while (!page.empty()) {
    const std::string_view line = page.substr(0, page.find('\n'));
    page.remove_prefix(std::min(page.size(), line.size() + 1));
    const char* const end = line.data() + line.size();
    double number = 0;
    std::from_chars(line.data() + (line.rfind(' ') + 1), end, number);
    const uint64_t value = number > 0 && number < 0x1p62 ? static_cast<uint64_t>(number) : 0;
    if (line.starts_with(kId)) std::from_chars(line.data() + kId.size(), end, counts.member, 16);
    if (line.starts_with("etcd_debugging_mvcc_watch_stream_total ")) counts.watch_streams = value;
    if (line.starts_with("grpc_server_started_total{") && line.find("grpc_method=\"Range") != line.npos)
      counts.range_calls += value;
    if (line.find("grpc_method=\"LeaseKeepAlive\"") == line.npos) continue;
    if (line.starts_with("grpc_server_started_total{")) started += value;
    if (line.starts_with("grpc_server_handled_total{")) handled += value;
  }
  counts.keep_alive_streams = static_cast<int64_t>(started - handled);
  return counts;
}

void find_other_clients(Session& session, UniqueFunction<void(std::vector<std::string>)> done) {
  session.source.call<api::MemberListResponse>(
      api::MethodId::kClusterMemberList, api::MemberListRequest(),
      [&session, done = std::move(done)](const api::RpcError& error,
                                         const api::MemberListResponse& list) mutable {
        if (!error.ok()) return done({"cannot list the source's members: " + error.text});
        std::make_shared<Census>(session, std::move(done))->start(list);
      });
}

}  // namespace quorate::server::standby
