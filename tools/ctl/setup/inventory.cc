#include "tools/ctl/setup/inventory.h"

#include <nlohmann/json.hpp>

#include "tools/ctl/text.h"

namespace quorate::ctl::setup {
namespace {

// Ansible takes ":" for a port, and gives these names meanings of its own. No name of ours begins with "_".
std::string host_name_of(const std::string& name) {
  const bool is_reserved = name == "localhost" || name == "all" || name == "ungrouped" || name == "quorate";
  return is_reserved || name.find(':') != name.npos ? "_" + join(split(name, ':'), "%") : name;
}

}  // namespace

std::string inventory_hosts(const Record& record) {
  using Json = nlohmann::ordered_json;
  Json hosts = Json::object(), members = Json::array(), backup;
  for (const Holder& one : record.holders) {
    if (one.revoked_at != 0 || (!one.is_member() && !one.is_backup())) continue;
    const std::string host = host_name_of(one.name), address = one.is_member() ? one.host : one.backup_host;
    hosts[host] = {{"ansible_host", address}};
    Json entry = {{"host", host}, {"address", address}, {"name", one.name}, {"folder", one.folder()}};
    if (one.is_backup()) {
      backup = entry;
      continue;
    }
    entry.update({{"cluster", one.cluster},
                  {"is_founder", one.is_founder},
                  {"client_url", one.url(one.client_port)},
                  {"peer_url", one.url(one.peer_port)}});
    members.push_back(entry);
  }
  const Json layout = {{"version", 1},
                       {"primary", record.primary},
                       {"sources", record.standbys},
                       {"members", members},
                       {"backup", backup}};
  const Json variables = {{"quorate_folder", "{{ inventory_dir | dirname }}"}, {"quorate_layout", layout}};
  // The playbooks fill the second group, in the order in which its members restart.
  const Json groups = {{"quorate", {{"hosts", hosts}, {"vars", variables}}},
                       {"quorate_turns", {{"hosts", Json::object()}}}};
  return std::string(kHostsHeader) + " Your own variables belong in " + kVariablesFile + ".\n" +
         groups.dump(2) + "\n";
}

std::string inventory_variables() {
  return R"yaml(# Your variables for the playbooks: docs/operate/playbooks.md.
# `quoratectl setup` never rewrites this file.
quorate:
  vars:
    ansible_pipelining: true
    # Without this, a run waits for ever for a machine that dies while it is connected.
    ansible_ssh_extra_args: -o ServerAliveInterval=10
    # ansible_user: admin

    # The .deb or the tarball, on this machine. A relative path starts at the cluster's folder.
    # quorate_package: ../quorate_VERSION_amd64.deb

    # quorate_settings:
    #   ETCD_QUOTA_BACKEND_BYTES: 16GiB

    # quorate_plugins: |
    #   [storage]
    #   plugin = "storage-rocksdb"

# Not in the group above, which would make a revoked member one of its hosts again.
# all:
#   hosts:
#     n1:
#       quorate_host_settings:
#         QUORATE_LEADER_PRIORITY: 9
)yaml";
}

}  // namespace quorate::ctl::setup
