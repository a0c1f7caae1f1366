#include "system/faults/fixture.h"

#include "support/faults/slow_disk.h"

namespace quorate::test {

std::string put(const Channel& channel, const std::string& key, const std::string& value, int64_t lease) {
  etcdserverpb::PutRequest request;
  request.set_key(key);
  request.set_value(value);
  request.set_lease(lease);
  return UnaryCaller(channel).call("Put", request, {}, kEventually).status.error_message();
}

std::string compare_and_put(const Channel& channel, const std::string& key, const std::string& end) {
  etcdserverpb::TxnRequest request;
  etcdserverpb::Compare& compare = *request.add_compare();
  compare.set_target(etcdserverpb::Compare::VALUE);
  compare.set_key(key);
  compare.set_range_end(end);
  compare.set_value("v");
  request.add_success()->mutable_request_put()->set_key("compared");
  return UnaryCaller(channel).call("Txn", request).status.error_message();
}

std::unique_ptr<WatchStream> open_watch(const Channel& channel, const std::string& key) {
  auto watch = std::make_unique<WatchStream>(channel);
  etcdserverpb::WatchRequest request;
  request.mutable_create_request()->set_key(key);
  etcdserverpb::WatchResponse created;
  EXPECT_TRUE(watch->send(request) && watch->next(&created) && created.created());
  return watch;
}

std::jthread repeat(Millis pause, std::function<void()> step) {
  return std::jthread([pause, step = std::move(step)](const std::stop_token& stop) {
    for (; !stop.stop_requested(); std::this_thread::sleep_for(pause)) step();
  });
}

KeptLease::KeptLease(const Channel& channel, int64_t ttl_seconds) : ttl_seconds_(ttl_seconds) {
  static int64_t last_id = 0;
  etcdserverpb::LeaseGrantRequest grant;
  grant.set_id(++last_id);
  grant.set_ttl(ttl_seconds);
  EXPECT_EQ(UnaryCaller(channel).call("LeaseGrant", grant).status.error_message(), "");
  EXPECT_EQ(put(channel, "lease" + std::to_string(last_id), "v", last_id), "");
  thread_ = std::jthread([this, channel, id = last_id] {
    const auto stream = etcdserverpb::Lease::NewStub(channel)->LeaseKeepAlive(&context_);
    etcdserverpb::LeaseKeepAliveRequest request;
    request.set_id(id);
    for (etcdserverpb::LeaseKeepAliveResponse response;
         stream->Write(request) && stream->Read(&response) && response.ttl() > 0;
         std::this_thread::sleep_for(Millis(500)))
      ++renewals_;
    is_lost_ = true;
  });
  EXPECT_TRUE(wait_until(kEventually, [&] { return renewals_ > 0; }));
}

KeptLease::~KeptLease() { context_.TryCancel(); }

bool KeptLease::outlives_its_ttl() const {
  const int64_t wanted = renewals_ + 2 * ttl_seconds_ + 3;
  return wait_until(kEventually, [&] { return is_lost_ || renewals_ >= wanted; }) && !is_lost_;
}

void FaultyCluster::TearDown() {
  if (HasFailure() && cluster_) std::cerr << cluster_->log();
}

void FaultyCluster::create(const std::vector<std::string>& flags, size_t members) {
  cluster_.emplace(quorate(), std::vector<ServerSetup>(members, {.flags = flags}));
  for (size_t i = 0; i < members; ++i) use_slow_disk(member(i));
}

std::pair<uint16_t, uint16_t> FaultyCluster::make_room_for_proxy(size_t i) {
  const std::string url = member(i).peer_url();
  const uint16_t inner = free_port();
  member(i).setup().flags.push_back("--listen-peer-urls=http://127.0.0.1:" + std::to_string(inner));
  return {std::stoi(url.substr(url.rfind(':') + 1)), inner};
}

void FaultyCluster::add_links() {
  for (size_t i = 0; i < cluster_->size(); ++i) {
    const auto [outer, inner] = make_room_for_proxy(i);
    links_.emplace_back(outer, inner);
  }
}

void FaultyCluster::start() {
  if (!cluster_->start() ||
      !wait_until(kEventually, [&] { return cluster_->leader() == 0 || cluster_->move_leader(0).empty(); }) ||
      !cluster_->caught_up())
    throw std::runtime_error("the cluster did not start");
}

void FaultyCluster::delay_disk(size_t i, const std::string& folder, Millis delay) {
  set_disk_delay(member(i), folder, delay);
}

uint64_t FaultyCluster::peak_memory_mib(size_t i) {
  const std::string status = read_text("/proc/" + std::to_string(member(i).process().pid()) + "/status");
  const uint64_t mib = std::stoull(status.substr(status.find("VmHWM:") + 6)) >> 10;
  std::cout << "member " << i << " peaked at " << mib << " MiB\n";
  return mib;
}

bool FaultyCluster::logs(size_t i, const std::string& text) {
  return wait_until(kEventually, [&] { return member(i).log().find(text) != std::string::npos; });
}

}  // namespace quorate::test
