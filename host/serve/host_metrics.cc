#include "host/serve/host_metrics.h"

#include <dirent.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <ctime>
#include <fstream>
#include <sstream>

#include "flow/buffer_pool.h"
#include "host/serve/channel_metrics.h"
#include "host/serve/limits_file.h"
#include "libs/io/net/net.h"
#include "quorate/plugin/auth_channel.h"

namespace quorate::host {
namespace {

using telemetry::MetricsWriter;

double seconds_of(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
}

// 0 without /proc.
double start_time() {
  std::string line;
  std::getline(std::ifstream("/proc/self/stat"), line);
  std::istringstream fields(line.substr(line.rfind(')') + 1));  // the name before it may hold spaces
  std::string skipped;
  for (int field = 3; field < 22; ++field) fields >> skipped;
  double ticks = 0;
  if (!(fields >> ticks)) return 0;
  return seconds_of(CLOCK_REALTIME) - seconds_of(CLOCK_BOOTTIME) +
         ticks / static_cast<double>(sysconf(_SC_CLK_TCK));
}

uint64_t limit_of(decltype(RLIMIT_AS) resource) {
  rlimit limit{};
  getrlimit(resource, &limit);
  return limit.rlim_cur;
}

class CertificateWriter final : public plugin::CertificateSink {
 public:
  explicit CertificateWriter(MetricsWriter* out) : out_(out) {}
  void certificate(const plugin::CertificateInfo& info) noexcept override {
    const auto text = [](plugin::ByteView bytes) { return std::string_view(bytes.chars(), bytes.size); };
    out_->gauge("quorate_certificate_expiry_timestamp_seconds",
                "Unix time at which the first certificate of a file in use expires.", info.not_after_unix_s,
                {{"option", text(info.option)}, {"path", text(info.path)}, {"subject", text(info.subject)}});
  }

 private:
  MetricsWriter* out_;
};

void write_auth_counts(const HostAuthBackend& auth, MetricsWriter* out) {
  const auto all = auth.counts();
  for (const auto& [name, counts] : all)
    out->counter("quorate_auth_plugin_refusals_total", "Credentials and requests that a plugin has refused.",
                 counts.refusals, {{"plugin", name}});
  for (const auto& [name, counts] : all)
    out->counter("quorate_auth_plugin_errors_total", "Calls to a plugin that have failed or timed out.",
                 counts.errors, {{"plugin", name}});
  for (const auto& [name, counts] : all)
    out->gauge("quorate_auth_plugin_failing_seconds", "For how long a plugin has had errors and no success.",
               counts.failing_seconds, {{"plugin", name}});
  for (const auto& [name, counts] : all)
    out->gauge("quorate_auth_plugin_latency_seconds", "The median time of a plugin's latest calls.",
               counts.latency_seconds, {{"plugin", name}});
  for (const auto& [name, counts] : all) {
    for (const auto& [event, value] : counts.own)
      out->counter("quorate_auth_plugin_events_total", "A plugin's own counters.", value,
                   {{"plugin", name}, {"event", event}});
  }
}

void write_buffers(const Net& net, MetricsWriter* out) {
  const flow::BufferPool& clients = net.client_buffers();
  const flow::Totals& totals = clients.totals();
  for (const auto& [use, bytes] : {std::pair{"clients", totals.charged + totals.granted},
                                   {"unread", totals.unread},
                                   {"peers", net.peer_buffers().totals().charged}})
    out->gauge("quorate_connection_buffer_bytes", "Memory held for connections.", bytes, {{"use", use}});
  out->gauge("quorate_connection_buffer_limit_bytes", "The budget of all client connections.",
             clients.limits().total_budget);
  out->counter("quorate_stalled_connections_closed_total",
               "Client connections closed for holding buffers that others needed.",
               clients.closed_as_stalled());
}

}  // namespace

HostMetrics::HostMetrics(const Plugins* plugins, const HostAuthBackend* auth, plugin::Channel* channel,
                         plugin::Channel* to_source, const Net* net, const LimitsFile* limits,
                         std::string peer_transport)
    : plugins_(plugins),
      auth_(auth),
      channel_(channel),
      to_source_(to_source),
      net_(net),
      limits_(limits),
      peer_transport_(std::move(peer_transport)),
      start_unix_s_(start_time()) {}

void HostMetrics::write(MetricsWriter* out) {
  write_process(out);
  out->counter("quorate_event_loop_cpu_seconds_total", "CPU time of the event loop's thread.",
               seconds_of(CLOCK_THREAD_CPUTIME_ID));
  out->gauge("quorate_client_connections", "Open client connections.", net_->client_connections());
  out->gauge("quorate_client_connections_limit", "The number of client connections at which new ones wait.",
             net_->client_connection_limit());
  out->gauge("quorate_io_thread_connections", "Client connections that I/O threads serve.",
             net_->connections_on_threads());
  out->gauge("quorate_limits_file_invalid", "1 while --limits-file is wrong and earlier limits are in force.",
             limits_->is_invalid());
  out->gauge("quorate_limits_file_info", "1 for the digest of the --limits-file in force.", 1,
             {{"digest", limits_->digest()}});
  write_buffers(*net_, out);
  out->gauge("quorate_build_info", "Quorate's version.", 1, {{"version", QUORATE_VERSION}});
  for (const LoadedPlugin* loaded : plugins_->loaded()) {
    const DescriptorInfo& info = loaded->info;
    out->gauge("quorate_plugin_info", "1 for each loaded plugin.", 1,
               {{"plugin", full_plugin_name(info.kind, info.name)}, {"version", info.version}});
  }
  out->gauge("quorate_peer_transport_info", "1 for the transport with which this member calls the others.", 1,
             {{"plugin", peer_transport_}});
  for (const auto& [name, seconds] : auth_->oldest_call_seconds())
    out->gauge("quorate_auth_plugin_call_seconds", "The age of a plugin's oldest unfinished call.", seconds,
               {{"plugin", name}});
  write_auth_counts(*auth_, out);
  if (void* certificates = channel_ != nullptr ? channel_->query(plugin::Certificates::kId) : nullptr) {
    CertificateWriter writer(out);
    static_cast<plugin::Certificates*>(certificates)->list(&writer);
  }
  write_channel_health(channel_, to_source_, out);
}

void HostMetrics::write_for_root(MetricsWriter* out) const { write_certificate_users(channel_, out); }

void HostMetrics::write_process(MetricsWriter* out) {
  out->counter("process_cpu_seconds_total", "User and system CPU time.",
               seconds_of(CLOCK_PROCESS_CPUTIME_ID));
  out->gauge("process_virtual_memory_max_bytes", "The limit on virtual memory.", limit_of(RLIMIT_AS));
  for (const char* name : {"process_max_fds", "os_fd_limit"})
    out->gauge(name, "The limit on open files.", limit_of(RLIMIT_NOFILE));
  if (start_unix_s_ != 0) out->gauge("process_start_time_seconds", "Unix time of the start.", start_unix_s_);
  if (const uint64_t files = open_files(); files != 0)
    for (const char* name : {"process_open_fds", "os_fd_used"})
      out->gauge(name, "Open files and sockets.", files);
  std::ifstream statm("/proc/self/statm");
  if (uint64_t size = 0, resident = 0; statm >> size >> resident) {
    const auto page = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
    out->gauge("process_virtual_memory_bytes", "Virtual memory.", size * page);
    out->gauge("process_resident_memory_bytes", "Resident memory.", resident * page);
  }
}

// Linux 6.2 and later give the count as the folder's size. Listing the folder holds the loop in proportion to
// the connections, so it is done at most every five seconds.
uint64_t HostMetrics::open_files() {
  constexpr char kFolder[] = "/proc/self/fd";
  if (struct stat status{}; stat(kFolder, &status) == 0 && status.st_size > 0)
    return static_cast<uint64_t>(status.st_size);
  const uint64_t now = machine().clock.monotonic_ns();
  DIR* folder = now >= next_count_ns_ ? opendir(kFolder) : nullptr;
  if (folder == nullptr) return open_files_;
  next_count_ns_ = now + 5'000'000'000;
  open_files_ = 0;
  while (const dirent* entry = readdir(folder)) open_files_ += entry->d_name[0] != '.' ? 1 : 0;
  closedir(folder);
  return --open_files_;  // without the listing's own
}

}  // namespace quorate::host
