#include "tools/ctl/setup/directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <ctime>

#include "tools/ctl/commands.h"
#include "tools/ctl/private_files.h"
#include "tools/ctl/setup/files.h"
#include "tools/ctl/setup/inventory.h"
#include "tools/ctl/setup/limits.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

// It names what Git may take, so that it also covers the secrets of later releases.
constexpr char kGitIgnore[] =
    R"(# The rest has keys and passwords. See docs/operate/playbooks.md for how a team shares it.
/*
!/.gitignore
!/inventory/
/inventory/hosts.yml
!/limits.toml
)";

namespace fs = std::filesystem;

constexpr char kRecordFile[] = "ca/setup.json";
constexpr char kPrimariesFile[] = "primary-history";

// Those of `record.further_names` that are for the member `name` alone, or with "", for all members.
void add_further_names(const Record& record, const std::string& name, std::vector<std::string>* hosts) {
  for (const std::string& entry : record.further_names) {
    const std::vector<std::string> parts = split(entry, '=');
    if (!parts.empty() && (parts.size() == 1 ? "" : parts[0]) == name) hosts->push_back(parts.back());
  }
}

// Releases up to 0.9.0 set no interval. The operator may have edited the file, so it is not written anew.
bool add_scrape_intervals(const fs::path& folder) {
  std::string config = read_if_present(folder / "prometheus.yml");
  const std::string targets = std::string(kTargetFiles) + kPrometheusFolder;
  // A timeout above the interval would make the file invalid.
  const bool has_own_timing =
      config.find("scrape_interval") != config.npos || config.find("scrape_timeout") != config.npos;
  if (has_own_timing || config.find(targets) == config.npos) return false;
  for (size_t at = config.size(); at != 0 && (at = config.rfind(targets, at - 1)) != config.npos;)
    config.insert(at, kScrapeInterval);
  write_files(folder, {{"prometheus.yml", config}});
  return true;
}

}  // namespace

bool Directory::has_cluster(const fs::path& path) { return fs::exists(path / kRecordFile); }

Directory::Directory(fs::path path, const Record& first, int days)
    : path_(std::move(path)), days_(days), authorities_(path_ / "ca", record_, std::time(nullptr)) {
  make_private_directory(path_, "choose another --dir");
  lock_ = host::OpenFile(open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (lock_.get() < 0 || flock(lock_.get(), LOCK_EX) != 0) {
    const std::string cause = strerror(errno);
    throw Failure(kError, "cannot use " + go_quote(path_.string()) + ": " + cause + "; choose another --dir");
  }
  if (!has_cluster(path_)) create(first);
  read_file(path_ / kRecordFile,
            [this](const std::string& text) { return record_ = parse_record(text), ""; });
  loaded_ = record_;
  authorities_.load();
}

void Directory::create(Record record) const {
  for (const fs::directory_entry& entry : fs::directory_iterator(path_)) {
    if (entry.path().filename() != staging_of("ca"))
      throw Failure(kError, go_quote(path_.string()) + " is not empty, and has no " + kRecordFile +
                                "; put its folder ca back, or choose a new --dir");
  }
  record.token = random_text(1);
  record.root_password = random_text(2);
  const fs::path staging = staging_of(path_ / "ca");
  fs::remove_all(staging);
  Authorities(staging, record, std::time(nullptr)).make_missing();
  write_files(staging, {{fs::path(kRecordFile).filename(), format_record(record)}});
  fs::rename(staging, path_ / "ca");
  write_files(path_, {{".gitignore", kGitIgnore}});
}

void Directory::save() {
  authorities_.make_missing();
  write_files(path_, {{kRecordFile, format_record(record_)}});
}

// It is not in the record, because release 0.9.0 would drop the field when it saves that.
void Directory::set_primary(const std::string& cluster) {
  if (cluster == record_.primary) return;
  std::string history = read_if_present(path_ / kPrimariesFile);
  if (!history.empty() && !history.ends_with('\n')) history += '\n';
  write_files(path_, {{kPrimariesFile, history + record_.primary + "\n"}});
  record_.primary = cluster;
}

Files Directory::issue(Holder& holder, bool keeps_keys) {
  Files files;
  const auto add = [&](const std::string& file, const std::string& ca, const x509::Subject& subject) {
    const x509::Key key = keeps_keys ? read_key(path_ / holder.folder() / (file + ".key")) : x509::new_key();
    files[file + ".crt"] = authorities_.issue(ca, subject, key, holder);
    if (!keeps_keys) files[file + ".key"] = pem_of(key);
  };
  if (holder.is_member()) {
    std::vector<std::string> hosts = {holder.host};
    add_further_names(record_, holder.name, &hosts);
    add("peer", peer_ca_of(holder.cluster), {holder.name, hosts, "serverAuth,clientAuth", days_});
    add_further_names(record_, "", &hosts);
    hosts.insert(hosts.end(), {"127.0.0.1", "localhost"});  // for clients behind a gateway
    // Without clientAuth, or it would name a user.
    add("server", kClientCa, {holder.name, hosts, "serverAuth", days_});
    if (record_.standbys.contains(holder.cluster))
      add("standby", kClientCa, {standby_user_of(holder.cluster), {}, "clientAuth", days_});
  } else {
    add("client", kClientCa, {holder.name, {}, "clientAuth", days_});
  }
  save();
  return files;
}

Files Directory::bundles(const Holder& holder, const fs::path& folder) const {
  Files files = {{"ca.crt", authorities_.bundle(kClientCa, read_if_present(folder / "ca.crt"))}};
  if (holder.is_member())
    files["peer-ca.crt"] =
        authorities_.bundle(peer_ca_of(holder.cluster), read_if_present(folder / "peer-ca.crt"));
  return files;
}

// It outlasts the service's folder, because a new key could not read the backup.
std::string Directory::backup_key() const {
  if (!fs::exists(path_ / "ca/backup.key"))
    write_files(path_ / "ca", {{"backup.key", random_text(4) + "\n"}});
  return read_if_present(path_ / "ca/backup.key");
}

bool Directory::write_folder(Holder& holder) {
  const fs::path folder = folder_of(holder);
  if (fs::exists(folder)) return false;
  Files files = issue(holder, false);
  files.merge(bundles(holder, folder));
  files[environment_name(holder)] = environment(record_, holder);
  if (holder.gets_root_password()) files[kRootPasswordFile] = record_.root_password + "\n";
  if (holder.is_member()) {
    files["revoked.crl"] = authorities_.revocation_lists();
    files.merge(first_limits(path_));
  }
  if (holder.is_backup()) files["backup.key"] = backup_key();
  write_files(staging_of(folder), files);
  fs::rename(staging_of(folder), folder);
  return true;
}

void Directory::renew(Holder& holder) { write_files(folder_of(holder), issue(holder, true)); }

std::string Directory::write_bundles(const Holder& holder) {
  const fs::path folder = (fs::exists(folder_of(holder)) ? path_ : path_ / "bundles") / holder.folder();
  write_files(folder, bundles(holder, folder));
  return folder;
}

// The record is saved last, so that an interrupted revocation can be repeated.
void Directory::revoke(const std::vector<Holder*>& holders) {
  const Files lists = {{"revoked.crl", authorities_.revocation_lists()}};
  write_files(path_, lists);
  for (const Holder* other : record_.active())
    if (other->is_member() && fs::exists(folder_of(*other))) write_files(folder_of(*other), lists);
  write_files(path_ / "revoked", {});
  for (const Holder* holder : holders) {
    if (fs::exists(folder_of(*holder)))
      fs::rename(folder_of(*holder), path_ / "revoked" / (holder->name + "." + random_text(1)));
  }
  save();
}

Changes Directory::update_settings() {
  Changes changes;
  for (size_t i = 0; i < loaded_.holders.size(); ++i) {
    const Holder& holder = record_.holders[i];
    if (holder.revoked_at != 0) continue;
    const std::string old_text = read_if_present(path_ / holder.folder() / environment_name(holder));
    std::string text = old_text;
    const std::vector<std::string> lines = update_environment(loaded_, record_, i, &text);
    if (!lines.empty()) changes.lines[lines].push_back(holder);
    if (!old_text.empty() && text != old_text)
      write_files(folder_of(holder), {{environment_name(holder), text}});
  }
  const auto has_metrics = [](const Holder& one) { return one.metrics_port != 0 || one.is_backup(); };
  if (std::ranges::none_of(record_.holders, has_metrics) &&
      std::ranges::none_of(loaded_.holders, has_metrics))
    return changes;
  Files old_files = prometheus_files(loaded_);
  for (const auto& [name, text] : prometheus_files(record_)) {
    if (text == old_files[name] && fs::exists(path_ / "prometheus" / name)) continue;
    write_files(path_ / "prometheus", {{name, text}});
    (name.ends_with(".json") ? changes.has_new_targets : changes.has_new_jobs) = true;
  }
  if (add_scrape_intervals(path_ / "prometheus")) changes.has_new_jobs = true;
  return changes;
}

std::vector<Holder> Directory::withdraw_root_password() {
  std::vector<Holder> members;
  for (const Holder* holder : record_.active()) {
    const fs::path folder = folder_of(*holder);
    // Without it, a promoted standby that starts empty would serve anyone.
    const bool needs_it = holder->gets_root_password() || holder->cluster == record_.primary;
    if (!holder->is_member() || needs_it || !fs::exists(folder / kRootPasswordFile)) continue;
    // The variable goes first, because a member does not start without the file that it names.
    std::vector<std::string> lines = split(read_if_present(folder / environment_name(*holder)), '\n');
    const auto names_file = [](const std::string& line) {
      return trimmed(line).starts_with("ETCD_ROOT_PASSWORD_FILE=") &&
             line.find(std::string(kMemberFolder) + "/" + kRootPasswordFile) != line.npos;
    };
    if (std::erase_if(lines, names_file) != 0)
      write_files(folder, {{environment_name(*holder), join(lines, "\n")}});
    fs::remove(folder / kRootPasswordFile);
    members.push_back(*holder);
  }
  return members;
}

bool Directory::update_inventory() const {
  const fs::path folder = path_ / kInventoryFolder;
  const auto is_foreign = [](const fs::directory_entry& entry) {
    const std::string name = entry.path().filename();
    return name != kVariablesFile && !name.starts_with('.');
  };
  if (fs::exists(folder) && !fs::is_directory(folder)) return false;
  if (fs::exists(folder) && !read_if_present(folder / kHostsFile).starts_with(kHostsHeader) &&
      std::ranges::any_of(fs::directory_iterator(folder), is_foreign))
    return false;
  write_files(folder, {{kHostsFile, inventory_hosts(record_)}});
  if (!fs::exists(fs::symlink_status(folder / kVariablesFile)))
    write_files(folder, {{kVariablesFile, inventory_variables()}});
  return true;
}

bool Directory::update_rules() {
  const fs::path folder = path_ / "prometheus";
  if (!fs::exists(folder) || read_if_present(folder / kRulesFile) == alert_rules()) return false;
  std::string config = read_if_present(folder / "prometheus.yml");
  const std::string packaged = kPackagedRulesFolder;
  if (const size_t at = config.find(packaged + "/" + kRulesFile); at != config.npos)
    write_files(folder, {{"prometheus.yml", config.replace(at, packaged.size(), kPrometheusFolder)}});
  // They may be the operator's own.
  if (fs::exists(folder / kRulesFile)) fs::rename(folder / kRulesFile, folder / kOldRulesFile);
  write_files(folder, {{kRulesFile, alert_rules()}});
  return true;
}

}  // namespace quorate::ctl::setup
