// What `quoratectl setup` remembers between its calls. No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace quorate::ctl::setup {

inline constexpr char kAdministrator[] = "root";
inline constexpr char kBackupUser[] = "quorate-backup";
inline constexpr char kFirstCluster[] = "main";
inline constexpr char kClientCa[] = "ca";
inline constexpr char kRootPasswordFile[] = "root-password";

// A member or a client.
struct Holder {
  std::string name;
  std::string host{};  // empty: a client
  int64_t client_port = 0, peer_port = 0;
  bool is_founder = false;
  // The serial numbers of all certificates that it was ever given, by generation_name().
  std::map<std::string, std::vector<std::string>> serials{};
  int64_t revoked_at = 0;    // Unix time; 0: it is not
  int64_t metrics_port = 0;  // 0: none
  std::string cluster = kFirstCluster;
  std::string backup_host{};  // set for the client that is the backup service

  bool is_member() const { return !host.empty(); }
  bool is_backup() const { return !backup_host.empty(); }
  // A standby copies its users from its source, so its members have no use for the password.
  bool gets_root_password() const { return is_member() ? cluster == kFirstCluster : name == kAdministrator; }
  std::string folder() const;  // relative to --dir
  std::string url(int64_t port) const;
};

// Each change of a CA makes a new generation. Those from `oldest` to `newest` are trusted.
struct Generations {
  int oldest = 1, issuing = 1, newest = 1;
};

struct Record {
  std::string token, root_password;
  std::vector<Holder> holders;
  std::vector<std::string> further_names{};       // HOST for all members, or NAME=HOST for one
  std::map<std::string, std::string> standbys{};  // the source of each cluster but the first
  std::string primary = kFirstCluster;            // the cluster that clients use
  std::map<std::string, Generations> changed_cas{};

  // Of those that are not revoked. The pointers are valid until one is added.
  std::vector<Holder*> active();
  Holder* find(const std::string& name);
  std::vector<Holder> members(const std::string& cluster) const;

  std::vector<std::string> clusters() const;
  bool has_cluster(const std::string& name) const { return name == kFirstCluster || standbys.contains(name); }
  // The cluster that the primary began as a standby of, and the sources of that one.
  std::vector<std::string> former_primaries() const;
  std::string initial_cluster(const std::string& cluster) const;
  std::string endpoints(const std::string& cluster) const;
  std::vector<std::string> cas() const;
  Generations generations(const std::string& ca) const;
};

std::string peer_ca_of(const std::string& cluster);
std::string standby_user_of(const std::string& cluster);             // as whom it logs in to its source
std::string generation_name(const std::string& ca, int generation);  // "ca", "ca.2"
bool is_ip_address(const std::string& host);
std::string host_and_port(const std::string& host, int64_t port);

// In the oldest version that can hold it.
std::string format_record(const Record& record);
// Throws Failure if it is of a later version, and another std::exception if it is malformed.
Record parse_record(const std::string& text);

// These throw Failure for what could not stand unquoted in a path, a URL and an environment file.
Holder parse_member(const std::string& name_and_host, int64_t client_port, int64_t peer_port);
Holder parse_client(const std::string& name);
std::string parse_host(const std::string& flag, const std::string& text);
std::string parse_cluster_name(const std::string& name);

}  // namespace quorate::ctl::setup
