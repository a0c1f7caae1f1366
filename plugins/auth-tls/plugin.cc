// auth-tls: TLS 1.2 and 1.3 on OpenSSL, under every transport. See README.md.
#include "endpoint.h"
#include "file_health.h"
#include "filter.h"
#include "identity.h"
#include "identity_warnings.h"

namespace quorate::tls {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Status;

constexpr uint64_t kReloadIntervalNs = 250'000'000;

std::string text_of(ByteView bytes) { return {bytes.chars(), bytes.size}; }

class TlsChannel final : public plugin::Counted<plugin::Channel>,
                         public plugin::ChannelFiles,
                         public plugin::ChannelHealth,
                         public plugin::Certificates,
                         public plugin::CertificateIdentity {
 public:
  TlsChannel(plugin::HostServices* host, const Services& services, const Options& options)
      : options_(options),
        log_(services.log),
        clock_(services.clock),
        offload_(plugin::service<plugin::Offload>(host)),
        names_(plugin::service<plugin::HostNameCheck>(host)),
        client_(services, options.client, options.protocol),
        peer_(services, options.peer, options.protocol) {}

  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (wanted == Channel::kId) return static_cast<Channel*>(this);
    if (wanted == ChannelFiles::kId) return static_cast<ChannelFiles*>(this);
    if (wanted == ChannelHealth::kId) return static_cast<ChannelHealth*>(this);
    if (wanted == Certificates::kId) return static_cast<Certificates*>(this);
    if (wanted == CertificateIdentity::kId && !options_.roles.empty())
      return static_cast<CertificateIdentity*>(this);
    return nullptr;
  }

  Status secure(const plugin::ConnectionInfo& info, plugin::Side side, ByteView server_name, ByteView alpn,
                plugin::Filter** out) noexcept override {
    return plugin::guarded([&] {
      const Endpoint& endpoint = info.role == plugin::ListenerRole::kPeer ? peer_ : client_;
      const std::shared_ptr<Policy> policy = endpoint.policy()->get();
      if (!policy) return Status(Code::kInternal, "the TLS files have not been loaded");
      if (side == plugin::Side::kServer && !policy->can_serve()) {
        const std::string prefix = std::string("--") + policy->options().prefix();
        return Status(Code::kInvalid, "TLS needs " + prefix + "cert-file and " + prefix + "key-file, or " +
                                          prefix + "auto-tls");
      }
      *out = make_filter({endpoint.policy(), offload_, names_, side, text_of(info.remote_address),
                          text_of(server_name), text_of(alpn), seen_clients_})
                 .detach();
      return Status();
    });
  }

  // Without a role, the certificate's user is looked up among those of the cluster.
  Status identify(const plugin::ConnectionInfo& connection, const plugin::ClientCertificateInfo& certificate,
                  plugin::PrincipalSink* sink) noexcept override {
    return plugin::guarded([&] {
      const std::vector<ByteView> roles = roles_of(certificate, options_.roles);
      if (roles.empty() || connection.principal.empty()) return Status(Code::kNotFound);
      sink->principal({.name = connection.principal, .groups = {roles.data(), roles.size()}});
      return Status();
    });
  }

  Status load(bool check_only) noexcept override {
    return plugin::guarded([&] {
      warn_of_uri_rules(options_, log_);
      for (const std::string& suite : options_.protocol.dropped_ciphers)
        write_log(log_, plugin::LogLevel::kWarn, "an insecure cipher suite is ignored",
                  {{"cipher-suite", suite}});
      Status status = client_.load(options_.auto_tls_dir, options_.auto_tls_years, check_only);
      if (status.ok()) status = peer_.load(options_.auto_tls_dir, options_.auto_tls_years, check_only);
      if (status.ok()) update_health();
      return status;
    });
  }

  uint64_t reload_interval_ns() noexcept override {
    return client_.has_files() || peer_.has_files() ? kReloadIntervalNs : 0;
  }

  void reload(bool force) noexcept override {
    const Status status = plugin::guarded([&] {
      client_.reload(force);
      peer_.reload(force);
      update_health();
      return Status();
    });
    if (!status.ok())
      write_log(log_, plugin::LogLevel::kError, "cannot reload the TLS files", {{"error", status.text()}});
  }

  void list(plugin::CertificateSink* sink) noexcept override {
    client_.list(sink);
    peer_.list(sink);
  }

  void add_host(plugin::ListenerRole role, ByteView host) noexcept override {
    (role == plugin::ListenerRole::kPeer ? peer_health_ : client_health_).add_host(text_of(host));
  }

  void report(plugin::ChannelHealthSink* sink) noexcept override {
    client_health_.report(sink);
    peer_health_.report(sink);
    seen_clients_->report(sink);
  }

 private:
  void update_health() {
    const auto now_s = static_cast<int64_t>(clock_->unix_ns() / 1'000'000'000);
    client_health_.update(now_s);
    peer_health_.update(now_s);
    seen_clients_->update(client_.policy()->get(), now_s);
  }

  const Options options_;
  plugin::Log* const log_;
  plugin::Clock* const clock_;
  plugin::Offload* const offload_;
  plugin::HostNameCheck* const names_;
  Endpoint client_, peer_;
  FileHealth client_health_{&client_, log_}, peer_health_{&peer_, log_};
  const std::shared_ptr<SeenClients> seen_clients_ = std::make_shared<SeenClients>();
};

Status create(plugin::HostServices* host, plugin::View<plugin::Option> given, plugin::Object** out) noexcept {
  return plugin::guarded([&] {
    Options options;
    if (Status s = parse_options(given, &options); !s.ok()) return s;
    if (!options.client.client_cert_auth &&
        (!options.roles.empty() || options.client.user_from != EndpointOptions().user_from))
      return Status(Code::kInvalid, "the options user-from and roles need --client-cert-auth");
    const Services services{plugin::service<plugin::Files>(host), plugin::service<plugin::Clock>(host),
                            plugin::service<plugin::Log>(host)};
    if (services.files == nullptr || services.clock == nullptr || services.log == nullptr)
      return Status(Code::kUnsupported, "the host offers no files, clock or log");
    *out = static_cast<plugin::Channel*>(new TlsChannel(host, services, options));
    return Status();
  });
}

Status check(plugin::View<plugin::Option> given) noexcept {
  return plugin::guarded([&] {
    Options options;
    return parse_options(given, &options);
  });
}

}  // namespace
}  // namespace quorate::tls

QUORATE_PLUGIN(kAuth, "tls", "1.0.0", 0, quorate::tls::create, quorate::tls::check,
               quorate::plugin::kNeedsAbi11);
