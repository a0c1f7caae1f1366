// The fixture of a standby's cases, and a proxy that gives its source etcd's habits.
#pragma once

#include "core/standby/two_clusters.h"

namespace quorate::test {

using api::StandbyPromoteRequest;
inline constexpr std::string_view kAll("\0", 1);

// Serves the source's members at other URLs. It drops the creation of the key "lost" from watches.
class SourceProxy {
 public:
  explicit SourceProxy(TwoClusters& clusters) : rig_(clusters.rig) {
    std::vector<std::string> urls;
    for (size_t i = kSource; i < kStandby; ++i) {
      ClusterRig::Member& member = rig_.member(i);
      urls.push_back("http://" + member.name + ":3379");
      rig_.net.listen(urls.back(), {member.name,
                                    member.machine.get(),
                                    &ports_.emplace_back(*this, i),
                                    {member.transport.get()},
                                    plugin::ListenerRole::kClient,
                                    ClusterRig::peer_limits()});
    }
    for (size_t i = kStandby; i < kMembers; ++i) rig_.member(i).options.standby.urls = urls;
  }

  int losses = INT_MAX;          // how often that key is still dropped
  int wrong_hashes = 0;          // so many are altered
  uint64_t hash_ns = 0;          // for so long after a HashKV, its member serves only health checks
  bool needs_fragments = false;  // a watch without them ends at its first events, as too large
  bool ends_watches = false;
  uint32_t recorded_hash = 0;  // not 0: the response to HashKV

  std::vector<size_t> hashed;  // the members that were asked
  std::vector<bool> watches;   // whether each asked for fragments
  int64_t last_watch_start = 0;

 private:
  struct Port final : plugin::CallHandler {
    Port(SourceProxy& proxy, size_t member) : proxy(proxy), member(member) {}
    void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                 plugin::StreamReader** out) noexcept override {
      const auto responses =
          plugin::make<Responses>(*this, std::string(info.method.chars(), info.method.size), writer);
      if (responses->method.ends_with("/HashKV")) {
        proxy.hashed.push_back(member);
        busy_until_ns = machine().now() + proxy.hash_ns;
      }
      plugin::Ref<plugin::StreamReader> reader;
      proxy.rig_.member(member).node->on_call(info, responses.get(), reader.out());
      if (reader) *out = new Requests(responses, reader);
    }
    Machine& machine() const { return *proxy.rig_.member(member).machine; }
    SourceProxy& proxy;
    size_t member;
    uint64_t busy_until_ns = 0;
  };

  struct Responses final : plugin::Counted<plugin::ServerWriter> {
    Responses(Port& port, std::string method, plugin::ServerWriter* inner)
        : port(port), method(std::move(method)), inner(plugin::Ref<plugin::ServerWriter>::share(inner)) {}
    void write(plugin::View<plugin::Buffer> pieces) noexcept override {
      std::string bytes;
      for (const plugin::Buffer& piece : pieces) bytes.append(piece.chars(), piece.size());
      wire::Arena arena;
      SourceProxy& proxy = port.proxy;
      if (api::WatchResponse response; method.ends_with("/Watch")) {
        EXPECT_EQ(wire::decode(&response, bytes, arena), wire::DecodeError::kNone);
        if (proxy.ends_watches) return finish(2, {}, {});
        if (proxy.needs_fragments && !proxy.watches.back() && !response.events.empty())
          return finish(8, {}, {});
        for (const api::Event& event : std::exchange(response.events, {}))
          if (event.kv->key != "lost" || event.kv->version != 1 || proxy.losses-- <= 0)
            response.events.push_back(arena, event);
        bytes = wire::encode_to_string(response);
      }
      // Of a field that occurs twice, the last one counts.
      if (method.ends_with("/HashKV"))
        bytes += wire::encode_to_string(
            api::HashKVResponse{.hash = proxy.wrong_hashes-- > 0 ? 1 : proxy.recorded_hash});
      const plugin::Buffer message = plugin::Buffer::copy_of({bytes.data(), bytes.size()});
      inner->write({&message, 1});
    }
    uint64_t queued_bytes() noexcept override { return inner->queued_bytes(); }
    void request(uint64_t messages) noexcept override { inner->request(messages); }
    void headers(plugin::View<plugin::Header> metadata) noexcept override { inner->headers(metadata); }
    void finish(uint32_t code, plugin::ByteView text,
                plugin::View<plugin::Header> trailers) noexcept override {
      inner->finish(code, text, trailers);
    }
    Port& port;
    const std::string method;
    const plugin::Ref<plugin::ServerWriter> inner;
  };

  struct Requests final : plugin::Counted<plugin::StreamReader> {
    Requests(plugin::Ref<Responses> call, plugin::Ref<plugin::StreamReader> inner)
        : call(std::move(call)), inner(std::move(inner)) {}
    void later(const std::function<void(plugin::StreamReader&)>& step) {
      const Port& port = call->port;
      if (port.busy_until_ns <= port.machine().now() || call->method.ends_with("/Check"))
        return step(*plugin::Ref(inner));
      port.machine().at(port.busy_until_ns, [self = plugin::Ref<Requests>::share(this), step] {
        if (self->inner) step(*plugin::Ref(self->inner));
      });
    }
    void on_headers(plugin::View<plugin::Header>) noexcept override {}
    void on_message(plugin::Buffer message) noexcept override {
      wire::Arena arena;
      if (api::WatchRequest request;
          call->method.ends_with("/Watch") &&
          wire::decode(&request, {message.chars(), message.size()}, arena) == wire::DecodeError::kNone) {
        call->port.proxy.watches.push_back(request.create_request->fragment);
        call->port.proxy.last_watch_start = request.create_request->start_revision;
      }
      later([message](plugin::StreamReader& reader) { reader.on_message(message); });
    }
    void on_half_close() noexcept override { later(&plugin::StreamReader::on_half_close); }
    void on_writable() noexcept override { inner->on_writable(); }
    void on_end(const plugin::End& end) noexcept override { std::exchange(inner, {})->on_end(end); }
    const plugin::Ref<Responses> call;
    plugin::Ref<plugin::StreamReader> inner;
  };

  ClusterRig& rig_;
  std::list<Port> ports_;
};

struct Front {
  std::optional<SourceProxy> front;  // outlives the rig
};

class Standby : public testing::Test, public Front, public TwoClusters {
 protected:
  void SetUp() override {
    start_source();
    put(kSource, "k0");
  }
  void TearDown() override {
    if (HasFailure()) std::cerr << rig.logs();
  }

  void expect_equal() {
    const std::string source = contents(leader(kSource));
    for (size_t i = kStandby; i < kMembers; ++i) EXPECT_EQ(contents(i), source) << i;
  }
  void expect_broken(std::string_view cause) {
    ASSERT_TRUE(wait_for_role(StandbyRole::kBroken));
    EXPECT_TRUE(has(state().cause, cause));
    for (size_t i = kStandby; i < kMembers; ++i) {
      EXPECT_EQ(put(i, "k0"), 0);
      EXPECT_TRUE(has(error, cause));
      ask<api::RangeResponse>(i, MethodId::kKVRange, api::RangeRequest{.key = "k0", .serializable = true});
      EXPECT_TRUE(has(error, "is broken"));
    }
    EXPECT_TRUE(has(promote(), cause));
    EXPECT_TRUE(has(promote({.force = true}), cause));
    EXPECT_FALSE(snapshot(kStandby).empty());
  }
  std::string errors_of(size_t member) {
    std::string text;
    for (const std::string_view line :
         ask<api::StatusResponse>(member, MethodId::kMaintenanceStatus, api::StatusRequest()).errors)
      text.append(line).append("\n");
    return text;
  }
  void put_both(std::string_view one, std::string_view other) {
    const api::PutRequest puts[] = {{.key = one, .value = "v"}, {.key = other, .value = "v"}};
    api::RequestOp ops[2];
    for (size_t i = 0; i < 2; ++i) ops[i].set_request_put(&puts[i]);
    ask<api::TxnResponse>(kSource, MethodId::kKVTxn, api::TxnRequest{.success = {ops, 2}});
  }
  int64_t renew(size_t member, int64_t lease) {
    return ask<api::LeaseKeepAliveResponse>(member, MethodId::kLeaseKeepAlive,
                                            api::LeaseKeepAliveRequest{.ID = lease})
        .TTL;
  }
  plugin::Ref<RemoteCall> watch(size_t member, int64_t from) {
    const api::WatchCreateRequest create{.key = kAll, .range_end = kAll, .start_revision = from};
    api::WatchRequest request;
    request.set_create_request(&create);
    auto call = send(member, MethodId::kWatch, request, token(member), 0);
    EXPECT_TRUE(wait([&] { return !call->messages.empty(); }));
    return call;
  }
  // Starts a promotion, and stops the standby's leader before it raises the fence.
  plugin::Ref<RemoteCall> pause_before_fence(size_t* paused) {
    const size_t first = *paused = leader(kStandby);
    auto call =
        send(first, MethodId::kStandbyPromote, StandbyPromoteRequest{.ignore_clients = true}, token(first));
    EXPECT_TRUE(wait([&] { return replica(first).state().standby.role == StandbyRole::kFencing; }));
    rig.member(first).machine->pause();
    return call;
  }
};

}  // namespace quorate::test
