#include "server/standby/other_clients.h"

#include <charconv>
#include <set>

#include "api/ids.h"

namespace quorate::server::standby {
namespace {

constexpr char kCure[] = "; move them to the standby, or use --ignore-clients";
constexpr size_t kMaxUrls = 64;  // the source supplies the list

class Census : public std::enable_shared_from_this<Census> {
 public:
  Census(Session& session, UniqueFunction<void(std::vector<std::string>)> done)
      : session_(session), done_(std::move(done)) {}

  void start(const api::MemberListResponse& list) {
    const std::vector<std::string>& given = session_.replica.options.standby.urls;
    std::set<std::string> urls(given.begin(), given.end());
    for (const api::Member& member : list.members) {
      if (member.clientURLs.empty()) continue;  // it has never started
      members_[member.ID].name = member.name.substr(0, 128);
      for (const std::string_view url : member.clientURLs) {
        members_[member.ID].url = url;
        if (urls.size() < kMaxUrls) urls.emplace(url);
      }
    }
    fetch(urls, &Member::first, &Census::pause);
  }

 private:
  struct Member {
    std::string name, url;
    std::optional<ClientCounts> first, second;
  };

  void fetch(const std::set<std::string>& urls, std::optional<ClientCounts> Member::*sample,
             void (Census::*next)()) {
    pending_ = urls.size();
    if (urls.empty()) return (this->*next)();
    for (const std::string& url : urls) {
      session_.replica.environment.source->fetch_metrics(
          url, session_.scope().guard([self = shared_from_this(), url, sample, next](
                                          const plugin::Status& status, const std::string& page) {
            const ClientCounts counts = parse_client_counts(page);
            if (const auto at = self->members_.find(counts.member); at != self->members_.end()) {
              at->second.*sample = counts;
              at->second.url = url;
            }
            self->errors_[url] = status.ok() ? "the page is not this member's" : status.text();
            if (--self->pending_ == 0) (self.get()->*next)();
          }));
    }
  }

  void pause() {
    session_.scope().after(kSecond, [self = shared_from_this()] {
      std::set<std::string> urls;
      for (const auto& [id, member] : self->members_) {
        if (member.first) urls.insert(member.url);
      }
      self->fetch(urls, &Member::second, &Census::report);
    });
  }

  void report() {
    std::vector<std::string> findings;
    uint64_t watches = 0, reads = 0;
    for (const auto& [id, member] : members_) {
      if (member.first && member.second) {
        watches += std::min(member.first->watch_streams, member.second->watch_streams);
        reads += member.second->range_calls - std::min(member.first->range_calls, member.second->range_calls);
        continue;
      }
      findings.push_back("cannot tell whether the source's member " + member.name + " has clients (" +
                         member.url + "/metrics: " + errors_[member.url] +
                         "); check that yourself, and use --ignore-clients");
    }
    if (watches > 1)
      findings.push_back("other clients have " + std::to_string(watches - 1) +
                         " watch stream(s) on the source" + kCure);
    if (reads > 0)
      findings.push_back("other clients made " + std::to_string(reads) +
                         " read(s) on the source within a second" + kCure);
    done_(std::move(findings));
  }

  Session& session_;
  UniqueFunction<void(std::vector<std::string>)> done_;
  std::map<uint64_t, Member> members_;
  std::map<std::string, std::string> errors_;  // by URL
  size_t pending_ = 0;
};

}  // namespace

ClientCounts parse_client_counts(std::string_view page) {
  constexpr std::string_view kId = "etcd_server_id{server_id=\"";
  ClientCounts counts;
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
  }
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
