// What `quoratectl setup` remembers between its calls, and the settings that follow from it. No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace quorate::ctl::setup {

inline constexpr char kAdministrator[] = "root";
// Where a member's machine has the files of its folder.
inline constexpr char kInstalledFolder[] = "/etc/quorate/member";

// A member or a client.
struct Holder {
  std::string name;
  std::string host{};  // empty: a client
  int64_t client_port = 0, peer_port = 0;
  bool is_founder = false;
  // The serial numbers of all certificates that it was ever given, by authority.
  std::map<std::string, std::vector<std::string>> serials{};
  int64_t revoked_at = 0;  // Unix time; 0: it is not

  bool is_member() const { return !host.empty(); }
  std::string folder() const;  // relative to --dir
  std::string url(int64_t port) const;
};

struct Record {
  int version = 1;
  std::string token, root_password;
  std::vector<Holder> holders;

  // Of those that are not revoked. The pointers are valid until one is added.
  std::vector<Holder*> active();
  Holder* find(const std::string& name);
  std::string initial_cluster() const;
  std::string endpoints() const;
};

std::string format_record(const Record& record);
// Throws std::exception if it is malformed, or of a later version.
Record parse_record(const std::string& text);

// These throw Failure for what could not stand unquoted in a path, a URL and an environment file.
Holder parse_member(const std::string& name_and_host, int64_t client_port, int64_t peer_port);
Holder parse_client(const std::string& name);

std::string member_environment(const Record& record, const Holder& member);  // for systemd
std::string client_environment(const Record& record);                        // for a shell

}  // namespace quorate::ctl::setup
