#include "system/cluster_e2e/network.h"

#include <unistd.h>

#include <filesystem>
#include <random>
#include <stdexcept>

#include "support/process_server/etcdctl.h"

namespace quorate::test {
namespace fs = std::filesystem;

namespace {

constexpr char kNowhere[] = "02:00:00:00:00:99";
constexpr size_t kClients = 200;  // the place that the test itself has

std::string mac(size_t i) {
  char text[18];
  snprintf(text, sizeof text, "02:00:00:00:00:%02zx", i + 1);
  return text;
}

// 198.18.0.0/15 is for benchmarks: no route leads there.
std::string some_subnet() { return "198.18." + std::to_string(std::random_device{}() % 256) + "."; }

}  // namespace

std::string Network::obstacle() {
  if (geteuid() != 0) return "only root can make network namespaces";
  for (const char* tool : {"ip", "nsenter", "unshare", "sleep"})
    if (find_program(tool).empty()) return std::string(tool) + " is not on PATH";
  const Ended made = run(
      {{find_program("unshare"), "--net", find_program("ip"), "link", "add", "name", "sw0", "type", "bridge"},
       {},
       {}});
  return made.code == 0 ? "" : "no bridge in a network namespace: " + made.err;
}

Network::Network(size_t members) : subnet_(some_subnet()) {
  switch_ = hold();
  ip(switch_, "link add name sw0 type bridge");
  ip(switch_, "link set dev sw0 up");
  const auto plug = [&](size_t i, const std::string& name, const std::string& into) {
    const std::string port = "p" + std::to_string(i);
    ip(switch_,
       "link add name " + port + " type veth peer name " + name + " address " + mac(i) + " netns " + into);
    ip(switch_, "link set dev " + port + " master sw0 up");
  };
  for (size_t i = 0; i < members; ++i) {
    places_.push_back(hold());
    plug(i, "eth0", std::to_string(places_[i].holder->pid()));
    ip(places_[i], "addr add " + address(i) + "/24 dev eth0");
    ip(places_[i], "link set dev eth0 up");
    ip(places_[i], "link set dev lo up");
  }
  const std::string here = "qt" + std::to_string(getpid());
  plug(kClients, here, std::to_string(getpid()));
  ip({}, "addr add " + address(kClients) + "/24 dev " + here);
  ip({}, "link set dev " + here + " up");
  heal();
}

Network::Place Network::hold() {
  const auto network_of = [](const std::string& pid) {
    std::error_code ignored;
    return fs::read_symlink("/proc/" + pid + "/ns/net", ignored);
  };
  Place place;
  const Command command{{find_program("unshare"), "--net", find_program("sleep"), "infinity"}, {}, {}};
  place.holder = std::make_unique<Process>(command, dir_ / "holder");
  const std::string pid = std::to_string(place.holder->pid());
  place.enter = "--net=/proc/" + pid + "/ns/net";
  if (!wait_until(Millis(10000), [&] { return network_of(pid) != network_of("self"); }))
    throw std::runtime_error("no network namespace:\n" + place.holder->err());
  return place;
}

std::string Network::address(size_t i) const { return subnet_ + std::to_string(i + 1); }

void Network::ip(const Place& place, const std::string& arguments) const {
  Command command;
  if (!place.enter.empty()) command.argv = {find_program("nsenter"), place.enter};
  command.argv.push_back(find_program("ip"));
  for (std::string& word : shell_words(arguments)) command.argv.push_back(std::move(word));
  const Ended ended = run(command);
  if (ended.code != 0) throw std::runtime_error("ip " + arguments + ": " + ended.err);
}

ServerSetup Network::setup(size_t i) const {
  ServerSetup setup;
  setup.host = address(i);
  setup.launcher = {find_program("nsenter"), places_[i].enter};
  return setup;
}

// A neighbour whose hardware address is nobody's gets nothing, and the sender never learns of it.
void Network::wire(size_t from, size_t to, bool whole) {
  ip(places_[from],
     "neigh replace " + address(to) + " lladdr " + (whole ? mac(to) : kNowhere) + " dev eth0 nud permanent");
}

void Network::isolate(size_t i) {
  for (size_t other = 0; other < places_.size(); ++other)
    if (other != i) cut_both(i, other);
}

void Network::heal() {
  for (size_t from = 0; from < places_.size(); ++from)
    for (size_t to = 0; to < places_.size(); ++to)
      if (from != to) wire(from, to, true);
}

}  // namespace quorate::test
