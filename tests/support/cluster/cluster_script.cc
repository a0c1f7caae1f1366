#include "support/cluster/cluster_script.h"

#include <algorithm>
#include <set>

#include "api/ids.h"
#include "support/process_server/etcdctl.h"

namespace quorate::test {
namespace {

class Runner {
 public:
  explicit Runner(Cluster& cluster) : cluster_(cluster) {
    // Ascending, since a member's URLs are shown in order.
    std::set<std::string> spare;
    while (spare.size() < 5) spare.insert("http://127.0.0.1:" + std::to_string(free_port()));
    for (const std::string& url : spare)
      variables_.emplace_back("$SPARE" + std::to_string(variables_.size() + 1), url);
    for (size_t i = 0; i < cluster.size(); ++i) {
      const std::string n = std::to_string(i + 1);
      const auto status = cluster.status(i, Millis(10000));
      if (!status) throw std::runtime_error("member " + n + " does not respond");
      variables_.emplace_back("$ID" + n, quorate::api::to_hex(status->header().member_id()));
      variables_.emplace_back("$PEER" + n, cluster[i].peer_url());
      name(status->header().member_id(), "ID" + n);
      name(status->header().cluster_id(), "CLUSTER");
      names_.emplace_back(cluster[i].endpoint(), "ENDPOINT" + n);
    }
    for (const auto& [variable, value] : variables_) names_.emplace_back(value, variable.substr(1));
  }

  std::string run(std::string line) {
    Command command{{etcdctl(), "--endpoints="}, {"ETCDCTL_API=3"}, ""};
    const bool patiently = line.starts_with("when-healthy ");
    if (patiently) line = line.substr(line.find(' ') + 1);
    const std::vector<std::string> all = cluster_.endpoints();
    for (size_t i = 0; i < all.size(); ++i)
      if (line[0] != '@' || line[1] == static_cast<char>('1' + i))
        command.argv[1] += (command.argv[1].back() == '=' ? "" : ",") + all[i];
    if (line[0] == '@') line = line.substr(line.find(' ') + 1);
    for (const auto& [variable, value] : variables_) replace_all(&line, variable, value);
    for (std::string& word : shell_words(line)) command.argv.push_back(std::move(word));
    Ended ended;
    wait_until(Millis(patiently ? 30000 : 0), [&] {
      ended = quorate::test::run(command);
      return ended.err.find("unhealthy cluster") == std::string::npos;
    });
    remember_new(ended.out);
    return show(ended, line.starts_with("endpoint status"));
  }

 private:
  void name(uint64_t id, const std::string& as) {
    names_.emplace_back(std::to_string(id), as);
    names_.emplace_back(quorate::api::to_hex(id), as);
  }

  // "Member 8e9e05c52164694d added to cluster …", the id padded to 16 places
  void remember_new(const std::string& out) {
    const size_t end = out.find(" added ");
    if (!out.starts_with("Member ") || end == out.npos) return;
    std::string id = out.substr(7, end - 7);
    id.erase(0, id.find_first_not_of(' '));
    const std::string as = "NEW" + std::to_string(++added_);
    variables_.emplace_back("$" + as, id);
    name(std::stoull(id, nullptr, 16), as);
  }

  // Lines in order of their text: members come by id, which nobody chooses, and responses of `endpoint` as
  // they arrive.
  std::string show(const Ended& ended, bool status) const {
    std::vector<std::string> lines;
    for (std::string& line : split_lines(named(ended.out))) {
      constexpr std::string_view kCluster = "ETCD_INITIAL_CLUSTER=\"";
      if (line.starts_with(kCluster)) line = std::string(kCluster) + in_order(line.substr(kCluster.size()));
      lines.push_back(mask_ctl_line(line, status));
    }
    for (std::string line : split_lines(named(ended.err))) {
      mask_ctl_fields(&line);
      if (line.starts_with("Error:") || line.find("healthy: ") != line.npos)
        lines.push_back("stderr: " + line);
    }
    std::sort(lines.begin(), lines.end());
    std::string text;
    for (const std::string& line : lines) text += line + "\n";
    return text + "exit " + std::to_string(ended.code) + "\n";
  }

  static std::string in_order(std::string list) {
    replace_all(&list, "\"", "");
    replace_all(&list, ",", "\n");
    std::vector<std::string> parts = split_lines(list);
    std::sort(parts.begin(), parts.end());
    std::string text;
    for (const std::string& part : parts) text += (text.empty() ? "" : ",") + part;
    return text + "\"";
  }

  std::string named(std::string text) const {
    for (const auto& [value, as] : names_) replace_all(&text, value, as);
    for (const std::string before : {"Member ", "cluster "})  // an id of fewer digits is padded
      while (text.find(before + " ") != text.npos) replace_all(&text, before + " ", before);
    return text;
  }

  Cluster& cluster_;
  std::vector<std::pair<std::string, std::string>> variables_;  // $NAME, value
  std::vector<std::pair<std::string, std::string>> names_;      // value, NAME
  int added_ = 0;
};

}  // namespace

Transcript run_cluster_script(const Script& script, Cluster& cluster) {
  Transcript transcript;
  Runner runner(cluster);
  for (const std::string& line : script.lines) transcript.push_back({line, runner.run(line)});
  return transcript;
}

}  // namespace quorate::test
