// The table itself: data. What a verdict rests on is said in `why`.
#include "libs/settings/flags.h"

namespace quorate::host {
namespace {

constexpr auto kText = FlagType::kText;
constexpr auto kBool = FlagType::kBool;
constexpr auto kUnsigned = FlagType::kUnsigned;
constexpr auto kUnsigned32 = FlagType::kUnsigned32;
constexpr auto kSigned = FlagType::kSigned;
constexpr auto kDuration = FlagType::kDuration;
constexpr auto kUrls = FlagType::kUrls;
constexpr auto kList = FlagType::kList;
constexpr auto kIgnored = FlagType::kIgnored;
constexpr auto kHonoured = Verdict::kHonoured;
constexpr auto kNoEffect = Verdict::kNoEffect;
constexpr auto kRefused = Verdict::kRefused;

constexpr char kMember[] = "Member";
constexpr char kClustering[] = "Clustering";
constexpr char kSecurity[] = "Security";
constexpr char kAuth[] = "Auth";
constexpr char kMonitoring[] = "Monitoring";
constexpr char kLogging[] = "Logging";
constexpr char kBehaviour[] = "Behaviour";
constexpr char kUnsafe[] = "Unsafe";
constexpr char kGeneral[] = "General";
constexpr char kQuorate[] = "Quorate";
constexpr char kLegacy[] = "Legacy";

constexpr char kBbolt[] = "it tunes bbolt; an engine's options are in plugins.toml";
constexpr char kNoDiscovery[] =
    "a discovery service is not supported; a new member needs --initial-cluster or --discovery-srv";
constexpr char kComparing[] = "members compare their state every second";
constexpr char kLongGone[] = "etcd ignores it, too";

}  // namespace

const std::vector<FlagRow> kFlags = {
    {kMember, "name", kText, "default", kHonoured, "This member's name, as used in --initial-cluster."},
    {kMember, "data-dir", kText, "", kHonoured,
     "The data directory. Empty: NAME.etcd in the current directory."},
    {kMember, "wal-dir", kText, "", kHonoured,
     "A separate directory for the write-ahead log (WAL). Empty: inside the data directory."},
    {kMember, "listen-peer-urls", kUrls, "http://localhost:2380", kHonoured,
     "URLs to listen on for other members."},
    {kMember, "listen-client-urls", kUrls, "http://localhost:2379", kHonoured,
     "URLs to listen on for clients. An http and an https URL may have the same address."},
    {kMember, "listen-client-http-urls", kUrls, "", kHonoured,
     "Where to serve HTTP; --listen-client-urls then serves none."},
    {kMember, "max-snapshots", kUnsigned, "5", kNoEffect, "How many snapshot files to keep.",
     "there are no snapshot files"},
    {kMember, "max-wals", kUnsigned, "5", kNoEffect, "How many files of the write-ahead log to keep.",
     "a WAL segment is deleted as soon as it is not needed"},
    {kMember, "snapshot-count", kUnsigned, "10000", kHonoured,
     "Sync the engine and truncate the WAL after this many log entries, but at most every 2 s. The engine is "
     "also synced after 32 MiB of changes, or after 5 s. 0 means the default."},
    {kMember, "snapshot-catchup-entries", kUnsigned, "5000", kNoEffect,
     "Entries kept for slow followers when the log is truncated.",
     "the log is retained by size; a follower that lags further gets a snapshot"},
    {kMember, "heartbeat-interval", kUnsigned, "100", kHonoured,
     "Milliseconds between a leader's heartbeats."},
    {kMember, "election-timeout", kUnsigned, "1000", kHonoured,
     "Milliseconds without a leader before an election."},
    {kMember, "initial-election-tick-advance", kBool, "true", kHonoured,
     "Hold the first election early, once other members are reachable. A single member always elects itself "
     "at once."},
    {kMember, "quota-backend-bytes", kSigned, "0", kHonoured,
     "Data size in bytes at which writes are refused. 0: 2 GiB; negative: no limit."},
    {kMember, "backend-bbolt-freelist-type", kText, "map", kNoEffect,
     "bbolt's list of free pages: map or array.", kBbolt},
    {kMember, "backend-batch-interval", kDuration, "0s", kNoEffect, "Time between bbolt's commits.", kBbolt},
    {kMember, "backend-batch-limit", kSigned, "0", kNoEffect, "Operations per commit of bbolt.", kBbolt},
    {kMember, "max-txn-ops", kUnsigned, "128", kHonoured, "Maximum operations in one transaction."},
    {kMember, "max-request-bytes", kUnsigned, "1572864", kHonoured,
     "Maximum size of one request in bytes. A value above 128 MiB means 128 MiB."},
    {kMember, "max-concurrent-streams", kUnsigned32, "4294967295", kHonoured,
     "Maximum concurrent calls on one connection. The default allows a gRPC client 100000 watches and 10000 "
     "other calls; more wait in the client."},
    {kMember, "grpc-keepalive-min-time", kDuration, "5s", kHonoured,
     "A client without TLS that pings more often is disconnected."},
    {kMember, "grpc-keepalive-interval", kDuration, "2h", kHonoured,
     "How often to ping an idle client, at least 1s. 0: never."},
    {kMember, "grpc-keepalive-timeout", kDuration, "20s", kHonoured,
     "How long to wait for the response to a ping. 0: do not ping."},
    {kMember, "socket-reuse-port", kBool, "false", kHonoured, "Set SO_REUSEPORT on listening sockets.", "",
     "socket-options.reuse-port"},
    {kMember, "socket-reuse-address", kBool, "false", kNoEffect, "Set SO_REUSEADDR on listening sockets.",
     "SO_REUSEADDR is always set, as in etcd", "socket-options.reuse-address"},
    {kMember, "raft-read-timeout", kDuration, "5s", kHonoured,
     "Close a peer connection that receives nothing for this long. At least 5s.", "", ""},
    {kMember, "raft-write-timeout", kDuration, "5s", kNoEffect, "Timeout of writes to other members.",
     "--raft-read-timeout also covers writes", ""},
    {kMember, "memory-mlock", kBool, "false", kNoEffect, "Keep memory from being swapped out.",
     "it is for bbolt's mapped file, which does not exist here"},
    {kMember, "bootstrap-defrag-threshold-megabytes", kUnsigned, "0", kNoEffect,
     "Defragment at the start when it frees that much.", kBbolt},
    {kMember, "max-learners", kSigned, "1", kHonoured, "Maximum number of learners in the cluster."},

    {kClustering, "initial-advertise-peer-urls", kUrls, "http://localhost:2380", kHonoured,
     "URLs at which other members reach this one."},
    {kClustering, "initial-cluster", kText, "", kHonoured,
     "The members of a new cluster: NAME=PEER_URL,... Empty: only this member."},
    {kClustering, "initial-cluster-state", kText, "new", kHonoured,
     "new, or existing to join a running cluster."},
    {kClustering, "initial-cluster-token", kText, "etcd-cluster", kHonoured,
     "Distinguishes clusters that are started with the same members."},
    {kClustering, "advertise-client-urls", kUrls, "http://localhost:2379", kHonoured,
     "URLs at which clients reach this member."},
    {kClustering, "strict-reconfig-check", kBool, "true", kHonoured,
     "Refuse membership changes that would lose the quorum."},
    {kClustering, "pre-vote", kBool, "true", kHonoured, "Run Raft's pre-vote phase before an election."},
    {kClustering, "auto-compaction-mode", kText, "periodic", kHonoured, "periodic or revision."},
    {kClustering, "auto-compaction-retention", kText, "0", kHonoured,
     "History to keep. periodic: a duration, or hours as a number; revision: revisions. 0: all of it."},
    {kClustering, "discovery-endpoints", kList, "", kNoEffect, "Endpoints of a discovery service.",
     kNoDiscovery, "discovery-config.client.endpoints"},
    {kClustering, "discovery-token", kText, "", kNoEffect, "The cluster's token at the discovery service.",
     kNoDiscovery, "discovery-config.token"},
    {kClustering, "discovery-dial-timeout", kDuration, "2s", kNoEffect, "Connection timeout for discovery.",
     kNoDiscovery, "discovery-config.client.dial-timeout"},
    {kClustering, "discovery-request-timeout", kDuration, "5s", kNoEffect, "Request timeout for discovery.",
     kNoDiscovery, "discovery-config.client.request-timeout"},
    {kClustering, "discovery-keepalive-time", kDuration, "2s", kNoEffect, "Ping interval for discovery.",
     kNoDiscovery, "discovery-config.client.keepalive-time"},
    {kClustering, "discovery-keepalive-timeout", kDuration, "6s", kNoEffect, "Ping timeout for discovery.",
     kNoDiscovery, "discovery-config.client.keepalive-timeout"},
    {kClustering, "discovery-insecure-transport", kBool, "true", kNoEffect, "Use discovery without TLS.",
     kNoDiscovery, "discovery-config.client.secure.insecure-transport"},
    {kClustering, "discovery-insecure-skip-tls-verify", kBool, "false", kNoEffect,
     "Do not verify the discovery service's certificate.", kNoDiscovery,
     "discovery-config.client.secure.insecure-skip-tls-verify"},
    {kClustering, "discovery-cert", kText, "", kNoEffect, "Client certificate for discovery.", kNoDiscovery,
     "discovery-config.client.secure.cert"},
    {kClustering, "discovery-key", kText, "", kNoEffect, "Private key for --discovery-cert.", kNoDiscovery,
     "discovery-config.client.secure.key"},
    {kClustering, "discovery-cacert", kText, "", kNoEffect, "CA certificates for discovery.", kNoDiscovery,
     "discovery-config.client.secure.cacert"},
    {kClustering, "discovery-user", kText, "", kNoEffect, "User, or user:password, for discovery.",
     kNoDiscovery, "discovery-config.client.auth.username"},
    {kClustering, "discovery-password", kText, "", kNoEffect, "The user's password.", kNoDiscovery,
     "discovery-config.client.auth.password"},
    {kClustering, "discovery-fallback", kText, "exit", kRefused, "What to do when discovery fails: exit.",
     "the v2 proxy is gone", ""},
    {kClustering, "discovery-srv", kText, "", kHonoured,
     "A DNS domain whose SRV records list the members, in place of --initial-cluster. Only a member without "
     "data looks them up."},
    {kClustering, "discovery-srv-name", kText, "", kHonoured,
     "A suffix of the service name in those records, for several clusters in one domain."},

    {kSecurity, "cert-file", kText, "", kHonoured, "Server certificate for client connections.", "",
     "client-transport-security.cert-file"},
    {kSecurity, "key-file", kText, "", kHonoured, "Private key for --cert-file.", "",
     "client-transport-security.key-file"},
    {kSecurity, "client-cert-file", kText, "", kHonoured,
     "Only validated: a member does not dial its own client port.", "",
     "client-transport-security.client-cert-file"},
    {kSecurity, "client-key-file", kText, "", kHonoured, "Private key for --client-cert-file.", "",
     "client-transport-security.client-key-file"},
    {kSecurity, "client-cert-auth", kBool, "false", kHonoured,
     "Require client certificates, and take the common name as the user.", "",
     "client-transport-security.client-cert-auth"},
    {kSecurity, "client-crl-file", kText, "", kHonoured, "Revocation list for client certificates."},
    {kSecurity, "client-cert-allowed-hostname", kList, "", kHonoured,
     "Host names allowed in client certificates.", "", "client-transport-security.allowed-hostname"},
    {kSecurity, "trusted-ca-file", kText, "", kHonoured,
     "CA certificates that verify clients. Setting it requires client certificates.", "",
     "client-transport-security.trusted-ca-file"},
    {kSecurity, "auto-tls", kBool, "false", kHonoured,
     "Use TLS for clients with a generated, self-signed certificate.", "",
     "client-transport-security.auto-tls"},
    {kSecurity, "peer-cert-file", kText, "", kHonoured, "Server certificate for peer connections.", "",
     "peer-transport-security.cert-file"},
    {kSecurity, "peer-key-file", kText, "", kHonoured, "Private key for --peer-cert-file.", "",
     "peer-transport-security.key-file"},
    {kSecurity, "peer-client-cert-file", kText, "", kHonoured, "Client certificate for connections to peers.",
     "", "peer-transport-security.client-cert-file"},
    {kSecurity, "peer-client-key-file", kText, "", kHonoured, "Private key for --peer-client-cert-file.", "",
     "peer-transport-security.client-key-file"},
    {kSecurity, "peer-client-cert-auth", kBool, "false", kHonoured, "Require certificates from peers.", "",
     "peer-transport-security.client-cert-auth"},
    {kSecurity, "peer-crl-file", kText, "", kHonoured, "Revocation list for peer certificates."},
    {kSecurity, "peer-trusted-ca-file", kText, "", kHonoured, "CA certificates that verify peers.", "",
     "peer-transport-security.trusted-ca-file"},
    {kSecurity, "peer-cert-allowed-cn", kList, "", kHonoured, "Common names allowed in peer certificates.",
     "", "peer-transport-security.allowed-cn"},
    {kSecurity, "peer-cert-allowed-hostname", kList, "", kHonoured,
     "Host names allowed in peer certificates.", "", "peer-transport-security.allowed-hostname"},
    {kSecurity, "peer-skip-client-san-verification", kBool, "false", kHonoured,
     "Do not compare a member's certificate with its address.", "",
     "peer-transport-security.skip-client-san-verification"},
    {kSecurity, "peer-auto-tls", kBool, "false", kHonoured,
     "Use TLS for peers with a generated, self-signed certificate.", "", "peer-transport-security.auto-tls"},
    {kSecurity, "self-signed-cert-validity", kUnsigned, "1", kHonoured,
     "Years that a generated certificate is valid."},
    {kSecurity, "cipher-suites", kList, "", kHonoured, "Cipher suites of TLS 1.2."},
    {kSecurity, "tls-min-version", kText, "TLS1.2", kHonoured, "The oldest TLS to accept."},
    {kSecurity, "tls-max-version", kText, "", kHonoured, "The newest TLS to accept."},
    {kSecurity, "cors", kText, "", kHonoured,
     "Origins whose pages may call the member, or * for all. Empty: a page of another origin needs a token."},
    {kSecurity, "host-whitelist", kText, "", kHonoured,
     "Host names that plain HTTP requests may ask for, or * for all. Empty: all, but a page that calls over "
     "loopback must use localhost, an IP address or an advertised name."},

    {kAuth, "auth-token", kText, "simple", kHonoured,
     "Token type: simple, or jwt,sign-method=METHOD,priv-key=FILE,pub-key=FILE,ttl=5m."},
    {kAuth, "bcrypt-cost", kUnsigned, "10", kHonoured, "bcrypt cost of new password hashes, 4 to 31."},
    {kAuth, "auth-token-ttl", kUnsigned, "300", kHonoured,
     "Seconds after which an unused simple token expires."},

    {kMonitoring, "enable-pprof", kBool, "false", kNoEffect, "Profiles of the Go runtime over HTTP.",
     "there is no Go runtime to profile; use perf"},
    {kMonitoring, "metrics", kText, "basic", kHonoured,
     "basic, or extensive, which adds a latency histogram for each RPC."},
    {kMonitoring, "listen-metrics-urls", kUrls, "", kHonoured,
     "More URLs that serve only /metrics, /health, /livez and /readyz."},
    {kMonitoring, "enable-distributed-tracing", kBool, "false", kHonoured,
     "Export a span for each sampled unary call to an OpenTelemetry collector."},
    {kMonitoring, "distributed-tracing-address", kText, "localhost:4317", kHonoured,
     "HOST:PORT or unix:///PATH at which the collector takes OTLP over gRPC, without TLS."},
    {kMonitoring, "distributed-tracing-service-name", kText, "etcd", kHonoured, "The spans' service.name."},
    {kMonitoring, "distributed-tracing-instance-id", kText, "", kHonoured,
     "The spans' service.instance.id. Empty: --name."},
    {kMonitoring, "distributed-tracing-sampling-rate", kSigned, "0", kHonoured,
     "How many of a million calls are sampled. A call's traceparent header overrides it."},

    {kLogging, "logger", kText, "zap", kHonoured, "zap: structured lines, the only choice."},
    {kLogging, "log-outputs", kList, "default", kHonoured,
     "Any of stderr, stdout and file paths. default and systemd/journal mean stderr."},
    {kLogging, "log-level", kText, "info", kHonoured, "debug, info, warn, error, panic or fatal."},
    {kLogging, "log-format", kText, "json", kHonoured, "json or console."},
    {kLogging, "enable-log-rotation", kBool, "false", kHonoured, "Rotate the one file among --log-outputs."},
    {kLogging, "log-rotation-config-json", kText,
     R"({"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false})", kHonoured,
     "When to rotate (maxsize, MB) and which old files to delete (maxage, days; maxbackups). compress has no "
     "effect."},
    {kLogging, "warning-apply-duration", kDuration, "100ms", kHonoured,
     "Log an apply or a read that takes longer. Values are not logged."},
    {kLogging, "warning-unary-request-duration", kDuration, "300ms", kHonoured,
     "Log a request that takes longer. Values are not logged."},

    {kBehaviour, "enable-grpc-gateway", kBool, "true", kHonoured, "Serve the API as JSON over HTTP."},
    {kBehaviour, "enable-v2", kBool, "false", kHonoured, "Serve the v2 API under /v2."},
    {kBehaviour, "corrupt-check-time", kDuration, "0s", kNoEffect,
     "How often to compare hashes with other members.", kComparing},
    {kBehaviour, "compact-hash-check-time", kDuration, "1m", kNoEffect,
     "How often to compare the hashes of compactions.", kComparing},
    {kBehaviour, "compaction-batch-limit", kSigned, "1000", kHonoured,
     "Old values that one step of a compaction deletes. If they average 1 KiB or more, the deletions of up "
     "to 64 steps are sent to the engine together."},
    {kBehaviour, "compaction-sleep-interval", kDuration, "10ms", kHonoured,
     "Pause for each batch of a compaction. Unless this flag or --compaction-batch-limit is set, pauses "
     "are skipped to keep up with the writes."},
    {kBehaviour, "watch-progress-notify-interval", kDuration, "10m", kHonoured,
     "Interval of progress notifications to idle watches. At least 100ms."},
    {kBehaviour, "downgrade-check-time", kDuration, "5s", kNoEffect,
     "How often to check whether a downgrade is complete.", "downgrades are not supported"},
    {kBehaviour, "feature-gates", kText, "", kHonoured,
     "NAME=true,NAME=false. With SetMemberLocalAddr, a member dials the others from its advertised IP "
     "address, and with LeaseCheckpoint, elections do not keep a lease alive (LeaseCheckpointPersist is "
     "implied). The other gates of etcd 3.7.1 are accepted and logged as having no effect."},
    {kBehaviour, "v2-deprecation", kText, "write-only", kNoEffect, "How the v2 store is phased out.",
     "deprecated; the default is enforced, as in etcd"},

    {kUnsafe, "force-new-cluster", kBool, "false", kHonoured,
     "Restart as a single-member cluster with the existing data. Use it for one start, after a permanent "
     "loss of quorum."},
    {kUnsafe, "unsafe-no-fsync", kBool, "false", kHonoured, "Never call fsync. A power failure loses data."},

    {kGeneral, "config-file", kText, "", kHonoured,
     "A YAML file. Other flags and variables are then ignored with a warning, except --plugins, "
     "--check-config "
     "and those of a restore or a standby. The revocation lists, --audit-log* and --limits-file count unless "
     "the file sets them. An ignored security setting that differs from the file refuses the start.",
     "", ""},
    {kGeneral, "version", kBool, "false", kHonoured, "Print the version and exit.", "", ""},

    {kQuorate, "plugins", kText, "", kHonoured,
     "The plugins.toml to use. Empty: the one in the data directory, else the installed one, else the "
     "built-in defaults.",
     "", ""},
    {kQuorate, "client-cert-allowed-cn", kList, "", kHonoured,
     "Common names allowed in client certificates. etcd has only the YAML key.", "",
     "client-transport-security.allowed-cn"},
    {kQuorate, "skip-client-san-verification", kBool, "false", kNoEffect, "etcd has only the YAML key.",
     "a client's certificate is never compared with its address",
     "client-transport-security.skip-client-san-verification"},
    {kQuorate, "check-config", kBool, "false", kHonoured,
     "Rehearse the start without changing anything, print the effective values and exit.", "", ""},
    {kQuorate, "enable-console", kBool, "false", kHonoured,
     "Serve the web console at /console/ on the client URLs."},
    {kQuorate, "found-with-majority", kBool, "false", kHonoured,
     "Let an empty cluster elect its first leader while some of its founders are missing. If one of those "
     "has "
     "data, that data is overwritten.",
     "", ""},
    {kQuorate, "restore-from", kText, "", kHonoured,
     "Make a new data directory from this snapshot, etcd database or directory that holds one, then serve.",
     "", ""},
    {kQuorate, "bump-revision", kUnsigned, "1000000000", kHonoured,
     "What --restore-from, and --force-new-cluster after a lost majority, add to the revision. The history "
     "before it is compacted, unless this is 0. A standby is never bumped.",
     "", ""},
    {kQuorate, "mark-compacted", kBool, "false", kHonoured,
     "A restore requires it if --bump-revision is given and is not 0, as etcdutl does.", "", ""},
    {kQuorate, "skip-hash-check", kBool, "false", kHonoured,
     "With --restore-from: accept a wrong or missing SHA-256.", "", ""},
    {kQuorate, "standby-of", kText, "", kHonoured,
     "The client URLs of a cluster to follow, separated by commas. The first start needs --restore-from with "
     "a "
     "snapshot of that cluster.",
     "", ""},
    {kQuorate, "standby-user", kText, "", kHonoured,
     "With --standby-of: a user with the role quorate:standby on the source. On etcd it needs root.", "", ""},
    {kQuorate, "standby-password-file", kText, "", kHonoured, "A file with the password of --standby-user.",
     "", ""},
    {kQuorate, "standby-trusted-ca-file", kText, "", kHonoured,
     "With --standby-of: the authority that signed the source's certificates. Empty: those of the system.",
     "", ""},
    {kQuorate, "standby-cert-file", kText, "", kHonoured,
     "With --standby-of: a client certificate for the source.", "", ""},
    {kQuorate, "standby-key-file", kText, "", kHonoured, "The key of --standby-cert-file.", "", ""},
    {kQuorate, "standby-compare-interval", kDuration, "1h0m0s", kHonoured,
     "How often a standby compares its hash with the source's, for which both read all data. 0: only at "
     "first, "
     "when in doubt, and for a promotion.",
     "", ""},
    {kQuorate, "audit-log", kText, "", kHonoured,
     "A file for the audit log, reopened on SIGHUP, or stdout or stderr. Empty: no audit log."},
    {kQuorate, "audit-log-results", kBool, "false", kHonoured,
     "Give each write a second audit record, with its result and its revision."},
    {kQuorate, "audit-log-reads", kBool, "true", kHonoured,
     "Give allowed reads, watches, lease renewals and status calls an audit record."},
    {kQuorate, "audit-log-rotation", kText, "", kHonoured,
     "Rotate the audit log's file, by JSON like that of --log-rotation-config-json. Empty: never."},
    {kQuorate, "limits-file", kText, "", kHonoured,
     "A TOML file of limits for callers and quotas for prefixes, reloaded when it changes. Empty: no "
     "limits."},
    {kQuorate, "cache-bytes", kUnsigned, "234881024", kHonoured,
     "Size of the record cache in bytes. The default is at most a quarter of the memory. For a large store "
     "it grows up to a sixteenth of the memory."},
    {kQuorate, "memory-bytes", kUnsigned, "0", kHonoured,
     "The memory for which the cache, queues and buffers are sized. It is no hard limit. 0: the machine's "
     "memory, or the cgroup's limit."},
    {kQuorate, "cpus", kUnsigned32, "0", kHonoured,
     "The number of CPUs for which the thread pools are sized. It is no hard limit. 0: the CPUs that the "
     "process may run on, or the cgroup's quota."},
    {kQuorate, "index-records", kText, "auto", kHonoured,
     "Keep a copy of each record without its value, so that a start need not read the values: on, off or "
     "auto, which is on if the quota is above 8 GiB or disabled."},
    {kQuorate, "io-threads", kText, "auto", kHonoured,
     "Threads for the sockets, TLS and protocols of clients, up to 32. auto: none below 4 CPUs, otherwise "
     "one for every 3 CPUs and 128 MiB, and 4 at most."},
    {kQuorate, "io-threads-eager", kBool, "false", kHonoured,
     "Run the I/O threads under a light load too. It adds latency, and is meant for testing plugins."},
    {kQuorate, "leader-priority", kSigned, "5", kHonoured,
     "From 0 to 9. The healthy voter with the highest priority becomes the leader."},
    {kQuorate, "snapshot-bytes-per-second", kUnsigned, "1073741824", kHonoured,
     "The rate at which this member fetches a snapshot from the leader; at least 65536. 0: no limit."},
    {kQuorate, "storage-call-timeout", kDuration, "2m0s", kHonoured,
     "Exit if a call to the storage plugin or a write of the WAL takes longer (0: never). In a cluster, only "
     "time in which the other members can serve counts. Opening, closing and defragmenting may take 60 times "
     "as long."},

    {kLegacy, "cluster-active-size", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "cluster-remove-delay", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "cluster-sync-interval", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "config", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "force", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "max-result-buffer", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "max-retry-attempts", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "peer-heartbeat-interval", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "peer-election-timeout", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "retry-interval", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "snapshot", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "test.coverprofile", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "test.outputdir", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "v", kIgnored, "", kNoEffect, "", kLongGone, ""},
    {kLegacy, "vv", kIgnored, "", kNoEffect, "", kLongGone, ""},
};

const std::vector<RemovedFlag> kRemovedFlags = {
    {"experimental-enable-v2v3", "it was removed in etcd 3.6"},
    {"proxy", "the v2 proxy was removed in etcd 3.6"},
    {"proxy-failure-wait", "the v2 proxy was removed in etcd 3.6"},
    {"proxy-refresh-interval", "the v2 proxy was removed in etcd 3.6"},
    {"proxy-dial-timeout", "the v2 proxy was removed in etcd 3.6"},
    {"proxy-write-timeout", "the v2 proxy was removed in etcd 3.6"},
    {"proxy-read-timeout", "the v2 proxy was removed in etcd 3.6"},
    {"discovery", "v2 discovery was removed in etcd 3.7; use --initial-cluster"},
    {"discovery-proxy", "v2 discovery was removed in etcd 3.7; use --initial-cluster"},
    {"debug", "use --log-level=debug"},
    {"log-output", "use --log-outputs"},
    {"log-package-levels", "use --log-level"},
    {"ca-file", "use --trusted-ca-file"},
    {"peer-ca-file", "use --peer-trusted-ca-file"},
    {"addr", "use --advertise-client-urls"},
    {"peer-addr", "use --initial-advertise-peer-urls"},
    {"bind-addr", "use --listen-client-urls"},
    {"peer-bind-addr", "use --listen-peer-urls"},
    {"peers", "use --initial-cluster"},
    {"experimental-v3demo", "version 3 of the API is always there"},
    {"experimental-gRPC-addr", "use --listen-client-urls"},
};

const std::vector<FormerFlag> kFormerFlags = {
    {"bootstrap-defrag-threshold-megabytes"},
    {"compact-hash-check-time"},
    {"compaction-batch-limit"},
    {"compaction-sleep-interval"},
    {"corrupt-check-time"},
    {"distributed-tracing-address"},
    {"distributed-tracing-instance-id"},
    {"distributed-tracing-sampling-rate"},
    {"distributed-tracing-service-name"},
    {"downgrade-check-time"},
    {"enable-distributed-tracing"},
    {"max-learners"},
    {"memory-mlock"},
    {"peer-skip-client-san-verification"},
    {"snapshot-catchup-entries"},
    {"warning-apply-duration"},
    {"warning-unary-request-duration"},
    {"watch-progress-notify-interval"},
    {"initial-corrupt-check", "InitialCorruptCheck"},
    {"compact-hash-check-enabled", "CompactHashCheck"},
    {"enable-lease-checkpoint", "LeaseCheckpoint"},
    {"enable-lease-checkpoint-persist", "LeaseCheckpointPersist"},
    {"stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"},
    {"txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"},
};

}  // namespace quorate::host
